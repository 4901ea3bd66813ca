//! What the benchmarks share: the executable under test, and clusters in the peers lab.

// Whatever fails here ends the benchmark.
#![allow(clippy::unwrap_used)]

pub mod cluster;
pub mod peers;

use std::path::{Path, PathBuf};

/// The root of the repository.
pub fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap()
}

/// The executable under test. A relative path in `CRM` starts at the repository's root.
pub fn executable() -> String {
    let path = repository().join(std::env::var_os("CRM").unwrap_or_default());
    assert!(
        path.is_file(),
        "CRM does not name an executable; run `cargo xtask bench NAME`, which builds one and sets it"
    );
    path.canonicalize().map(PathBuf::into_os_string).unwrap().into_string().unwrap()
}

/// The arguments without options, such as the `--bench` that Cargo adds.
pub fn words() -> Vec<String> {
    std::env::args().skip(1).filter(|word| !word.starts_with("--")).collect()
}

/// The machine's load averages. Figures from a busy machine mean little.
pub fn load() -> String {
    std::fs::read_to_string("/proc/loadavg").unwrap_or_default().trim().to_owned()
}
