//! Translates a command line into the programs to run.

use std::collections::BTreeMap;
use std::fmt;

pub const USAGE: &str = "\
usage: cargo xtask COMMAND

  test                       the tests that this machine can run, with a summary
  test crate NAME [FILTER]   the unit tests of one crate, built incrementally; without FILTER, no simulations
  test quick [ARGUMENT...]   the same with the whole output; arguments go to cargo test
  test ci [PATTERN...]       what a change must pass; needs root and installs packages (.ci/run)
  test shard NAME [PATTERN...]
                             one shard of the long suites; without NAME, lists them
  test search [PATTERN...]   looks for new faults with fresh seeds, drawn stories and fuzzing
  bench NAME [ARGUMENT...]   a benchmark; without NAME, lists them. It builds and measures the profile dist,
                             as in published packages, or measures the executable that $CRM names
  package deb|rpm|tarball [--for-corosync] [--profile dev|release|dist]
                             builds a package in target/; the default profile is release
  generate                   updates the protobuf code, the generated reference pages and the license notices
  generate pages             updates only the pages";

/// What benchmarks measure unless `CRM` is set, relative to the repository.
const PUBLISHED: &str = "target/dist/crm";

/// How a benchmark is started.
pub enum Benchmark {
    /// As a target of the crate `crm-bench`.
    Rust,
    /// As the Python program at this path.
    Python(String),
}

pub type Benchmarks = BTreeMap<String, Benchmark>;

/// A program to run.
pub struct Step {
    pub program: String,
    pub arguments: Vec<String>,
    pub variable: Option<(&'static str, &'static str)>,
    /// Its output is that of `cargo test`, and is condensed.
    pub is_summarized: bool,
}

impl Step {
    fn new(program: &str, fixed: &[&str], more: &[&str]) -> Step {
        let arguments = fixed.iter().chain(more).map(|&word| word.to_owned()).collect();
        Step { program: program.to_owned(), arguments, variable: None, is_summarized: false }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some((name, value)) = self.variable {
            write!(f, "{name}={value} ")?;
        }
        f.write_str(&self.program)?;
        self.arguments.iter().try_for_each(|word| write!(f, " {word}"))
    }
}

/// The steps of a command line, or what is wrong with it. `has_executable`: the variable `CRM` names one to measure.
pub fn steps(
    arguments: &[&str],
    benchmarks: &Benchmarks,
    has_executable: bool,
) -> Result<Vec<Step>, String> {
    match arguments {
        ["test"] => Ok(vec![Step {
            is_summarized: true,
            ..Step::new("cargo", &["test", "--workspace", "--no-fail-fast"], &[])
        }]),
        ["test", "quick", more @ ..] => {
            Ok(vec![Step::new("cargo", &["test", "--workspace"], more)])
        }
        ["test", "ci", more @ ..] => Ok(vec![Step::new(".ci/run", &[], more)]),
        ["test", "crate", name, more @ ..] => Ok(vec![unit_tests(name, more)]),
        ["test", "shard"] => Ok(vec![Step::new(".ci/run", &["--shards"], &[])]),
        ["test", "shard", name, more @ ..] => {
            Ok(vec![Step::new(".ci/run", &[&format!("--shard={name}")], more)])
        }
        ["test", "search", more @ ..] => Ok(vec![Step::new(".ci/run", &["--search"], more)]),
        ["test", ..] => Err("name a tier: crate NAME, quick, ci, shard or search".into()),
        ["bench", more @ ..] => bench(more, benchmarks, has_executable),
        ["package", more @ ..] => package(more),
        ["generate"] => Ok(generate()),
        ["generate", "pages"] => Ok(vec![reference_pages()]),
        ["generate", .., extra] => {
            Err(format!("generate takes 'pages' or no argument, but got '{extra}'"))
        }
        [unknown, ..] => Err(format!("unknown command '{unknown}'\n\n{USAGE}")),
        [] => Err(format!("name a command\n\n{USAGE}")),
    }
}

/// Selecting one package keeps Cargo from rebuilding the crates that depend on it.
fn unit_tests(package: &str, filters: &[&str]) -> Step {
    let without_simulations = ["--skip", "simulation::", "--skip", "replication::check::"];
    let filters = if filters.is_empty() { &without_simulations } else { filters };

    let step = Step::new("cargo", &["test", "--package", package, "--lib", "--"], filters);
    Step { variable: Some(("CARGO_INCREMENTAL", "1")), ..step }
}

fn bench(
    arguments: &[&str],
    benchmarks: &Benchmarks,
    has_executable: bool,
) -> Result<Vec<Step>, String> {
    let names = || benchmarks.keys().cloned().collect::<Vec<_>>().join(", ");
    let Some((&name, more)) = arguments.split_first() else {
        return Err(format!("name a benchmark: {}", names()));
    };
    let step = match benchmarks.get(name) {
        Some(Benchmark::Python(path)) => Step::new("python3", &["-B", path], more),
        Some(Benchmark::Rust) => {
            Step::new("cargo", &["bench", "--workspace", "--bench", name, "--"], more)
        }
        None => return Err(format!("there is no benchmark '{name}'; choose from {}", names())),
    };
    if has_executable {
        return Ok(vec![step]);
    }
    let build = Step::new("cargo", &["build", "--profile", "dist"], &[]);
    Ok(vec![build, Step { variable: Some(("CRM", PUBLISHED)), ..step }])
}

fn package(arguments: &[&str]) -> Result<Vec<Step>, String> {
    let (script, mut options) = match arguments {
        ["deb", more @ ..] => ("packaging/deb", more),
        ["rpm", more @ ..] => ("packaging/rpm/build", more),
        ["tarball", more @ ..] => ("packaging/tarball", more),
        _ => return Err("name a package format: deb, rpm or tarball".into()),
    };
    let mut profile = "release";
    let mut variant: &[&str] = &[];
    while let Some(option) = options.first() {
        options = match options {
            ["--for-corosync", ..] if arguments.starts_with(&["tarball"]) => {
                return Err("there is no tarball for Corosync; build a deb or an rpm".into());
            }
            ["--for-corosync", more @ ..] => {
                variant = &["--for-corosync"];
                more
            }
            ["--profile", name @ ("dev" | "release" | "dist"), more @ ..] => {
                profile = name;
                more
            }
            ["--profile", ..] => return Err("--profile takes dev, release or dist".into()),
            _ => return Err(format!("unknown option '{option}'; see cargo xtask help")),
        };
    }
    let directory = if profile == "dev" { "debug" } else { profile };
    let build = Step::new("cargo", &["build", "--locked", "--profile", profile], &[]);
    Ok(vec![build, Step::new(script, variant, &[directory])])
}

fn generate() -> Vec<Step> {
    let protobuf = ["run", "--quiet", "--manifest-path", "crm-messaging/proto/Cargo.toml"];

    vec![
        Step::new("cargo", &protobuf, &[]),
        reference_pages(),
        Step::new("packaging/notices", &[], &[]),
    ]
}

fn reference_pages() -> Step {
    let step = Step::new("cargo", &["test", "--workspace", "--test", "cli", "reference::"], &[]);
    Step { variable: Some(("CRM_UPDATE_REFERENCE", "1")), ..step }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pages_can_be_generated_alone() {
        let steps = planned("generate pages").unwrap();

        assert!(steps.contains("reference::") && !steps.contains("proto"), "{steps}");
        assert!(planned("generate all").unwrap_err().contains("'all'"));
    }

    fn planned(line: &str) -> Result<String, String> {
        planned_with(line, false)
    }

    fn planned_with(line: &str, has_executable: bool) -> Result<String, String> {
        let benchmarks = Benchmarks::from([
            ("ring".into(), Benchmark::Rust),
            ("gfs2".into(), Benchmark::Python("gfs2.py".into())),
        ]);
        let steps =
            steps(&line.split_whitespace().collect::<Vec<_>>(), &benchmarks, has_executable)?;
        Ok(steps.iter().map(Step::to_string).collect::<Vec<_>>().join("; "))
    }

    #[test]
    fn arguments_reach_the_program() {
        assert_eq!(planned("test shard ring planted").unwrap(), ".ci/run --shard=ring planted");
        assert_eq!(
            planned("test crate crm-lvs probe::").unwrap(),
            "CARGO_INCREMENTAL=1 cargo test --package crm-lvs --lib -- probe::"
        );
        assert_eq!(
            planned("bench gfs2 --crashes 2").unwrap(),
            "cargo build --profile dist; CRM=target/dist/crm python3 -B gfs2.py --crashes 2"
        );
        assert_eq!(
            planned("package deb --profile dev --for-corosync").unwrap(),
            "cargo build --locked --profile dev; packaging/deb --for-corosync debug"
        );
    }

    #[test]
    fn a_given_executable_is_measured_without_a_build() {
        assert_eq!(planned_with("bench gfs2", true).unwrap(), "python3 -B gfs2.py");
    }

    #[test]
    fn a_mistake_is_refused_before_anything_is_built() {
        for (line, advice) in [
            ("test slow", "quick, ci, shard or search"),
            ("bench rign", "gfs2, ring"),
            ("package deb --profile", "dev, release or dist"),
            ("package deb release", "'release'"),
            ("package tarball --for-corosync", "a deb or an rpm"),
        ] {
            assert!(planned(line).unwrap_err().contains(advice), "{line}");
        }
    }
}
