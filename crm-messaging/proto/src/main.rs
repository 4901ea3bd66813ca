//! Writes the Rust code of `*.proto` beside it: `cargo run` in this directory, after a change of a definition.
//!
//! The code is kept in the repository because making it takes thirty crates, which every build would have to
//! compile first.

use std::error::Error;
use std::path::Path;

/// Each definition, with its directory relative to this one.
const DEFINITIONS: [(&str, &str); 2] = [("../../crmd/api/proto", "crm.proto"), (".", "peer.proto")];

fn main() -> Result<(), Box<dyn Error>> {
    for (directory, file) in DEFINITIONS {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join(directory);
        generate(&directory, file, &directory)?;
    }
    Ok(())
}

/// Compiles a definition into `target`, without a system `protoc`.
fn generate(source: &Path, file: &str, target: &Path) -> Result<(), Box<dyn Error>> {
    let files = protox::compile([file], [source])?;
    let mut code = tonic_prost_build::configure().bytes(".").btree_map(".").out_dir(target);
    // Events are kept and printed as JSON; what is empty is left out.
    let derive = "#[derive(serde::Serialize, serde::Deserialize)] #[serde(default)]";
    code = code.type_attribute("crm.v1.Event", derive);
    let optional: [(&str, &[&str]); 5] = [
        ("String::is_empty", &["node", "resource", "input", "detail", "action", "code", "reason", "author", "revision", "recorder"]),
        ("Option::is_none", &["exit_code", "action_count"]),
        ("Vec::is_empty", &["fenced", "causes", "active", "promoted", "nodes"]),
        ("std::ops::Not::not", &["failed", "timed_out"]),
        ("crate::event::is_zero", &["id", "uptime_ms", "duration_ms", "interval_ms"]),
    ];
    for (test, fields) in optional {
        for field in fields {
            let attribute = format!("#[serde(skip_serializing_if = \"{test}\")]");
            code = code.field_attribute(format!("crm.v1.Event.{field}"), attribute);
        }
    }
    code.compile_fds(files)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn the_code_is_that_of_the_definitions() {
        let here = Path::new(env!("CARGO_MANIFEST_DIR"));
        for (directory, definition) in DEFINITIONS {
            let (kept, made) = (here.join(directory), tempfile::tempdir().unwrap());
            generate(&kept, definition, made.path()).unwrap();
            let file = fs::read_dir(made.path()).unwrap().next().unwrap().unwrap();
            let old = fs::read_to_string(kept.join(file.file_name())).unwrap_or_default();
            let is_same = old == fs::read_to_string(file.path()).unwrap();
            assert!(is_same, "{:?} is outdated: run `cargo run` in {here:?}", file.file_name());
        }
    }
}
