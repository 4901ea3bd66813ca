//! Requirements of tests, and what happens when one is missing.
//!
//! The test is ignored, and reported as `ignored: NAME: REASON`. With `CRM_NO_SKIPS=1` it fails instead, unless it
//! lacks third-party data.

use std::fmt;
use std::io::Write as _;
use std::path::{Path, PathBuf};

/// Why a test does not run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Skip {
    /// A package, a permission or a variable is missing. The text names it.
    Missing(String),
    /// This directory of the third-party data does not exist.
    NoData(PathBuf),
}

impl fmt::Display for Skip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Skip::Missing(reason) => {
                f.write_str(&reason.split_whitespace().collect::<Vec<_>>().join(" "))
            }
            Skip::NoData(path) => {
                write!(f, "needs third-party data in {} (set CRM_CONFORMANCE)", path.display())
            }
        }
    }
}

impl Skip {
    /// Whether the test may be ignored.
    ///
    /// # Errors
    /// The message with which it fails instead.
    pub fn permitted(&self) -> Result<(), String> {
        self.permitted_if(!is_set("CRM_NO_SKIPS"))
    }

    fn permitted_if(&self, skips_are_allowed: bool) -> Result<(), String> {
        match self {
            Skip::Missing(_) if !skips_are_allowed => Err(format!("CRM_NO_SKIPS is set: {self}")),
            _ => Ok(()),
        }
    }

    /// Reports that the named test is ignored. A `#[test]` function, which cannot become ignored at run time, calls
    /// this and returns.
    ///
    /// # Panics
    /// If the skip is not [permitted](Skip::permitted).
    pub fn report(&self, name: &str) {
        if let Err(message) = self.permitted() {
            panic!("{name}: {message}");
        }
        // Not `eprintln`, whose output libtest captures.
        let _ = std::io::stderr().write_all(format!("ignored: {name}: {self}\n").as_bytes());
    }
}

fn is_set(variable: &str) -> bool {
    std::env::var_os(variable).is_some_and(|value| !value.is_empty() && value != "0")
}

/// Requires a condition.
///
/// # Errors
/// The reason, if it does not hold.
pub fn unless(holds: bool, reason: impl Into<String>) -> Result<(), Skip> {
    if holds { Ok(()) } else { Err(Skip::Missing(reason.into())) }
}

/// Requires files.
///
/// # Errors
/// The first one that does not exist.
pub fn files(paths: &[&str]) -> Result<(), Skip> {
    paths.iter().try_for_each(|path| unless(Path::new(path).exists(), format!("needs {path}")))
}

/// Requires root with the ability to become other users, which the root of a single-user namespace lacks.
///
/// # Errors
/// The caller is another user.
pub fn root() -> Result<(), Skip> {
    let read = |file| std::fs::read_to_string(file).unwrap_or_default();
    let status = read("/proc/self/status");
    let ids = status.lines().find_map(|line| line.strip_prefix("Uid:")).unwrap_or_default();
    let has_other_users = read("/proc/self/uid_map").split_whitespace().nth(2) != Some("1");
    unless(ids.split_whitespace().nth(1) == Some("0") && has_other_users, "needs root")
}

/// Requires an environment variable, and returns its value.
///
/// # Errors
/// It is unset or empty. The reason says `what` it must name.
pub fn variable(name: &str, what: &str) -> Result<String, Skip> {
    let value = std::env::var(name).ok().filter(|value| !value.is_empty());
    value.ok_or_else(|| Skip::Missing(format!("needs {what} in {name}")))
}

/// Requires a directory of the third-party data: below `CRM_CONFORMANCE`, or else below `../shared/conformance`.
///
/// # Errors
/// It does not exist.
pub fn data(directory: &str) -> Result<PathBuf, Skip> {
    data_in(std::env::var_os("CRM_CONFORMANCE").map(PathBuf::from), directory)
}

fn data_in(chosen: Option<PathBuf>, directory: &str) -> Result<PathBuf, Skip> {
    let beside = || {
        let checkout = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2);
        checkout.unwrap_or(Path::new(".")).join("../shared/conformance")
    };
    if let Some(chosen) = chosen.as_ref().filter(|chosen| !chosen.is_dir()) {
        // A mistyped path must not pass for absent data under `CRM_NO_SKIPS`.
        files(&[&chosen.to_string_lossy()])?;
    }
    let path = chosen.unwrap_or_else(beside).join(directory);
    if path.is_dir() { Ok(path) } else { Err(Skip::NoData(path)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_data_may_be_skipped_when_skips_are_forbidden() {
        let package = files(&["/", "/nonexistent"]).unwrap_err();
        assert_eq!(package.permitted_if(true), Ok(()));
        assert_eq!(
            package.permitted_if(false),
            Err("CRM_NO_SKIPS is set: needs /nonexistent".into())
        );
        let mistyped = data_in(Some("/nonexistent".into()), "scheduler").unwrap_err();
        assert!(mistyped.permitted_if(false).is_err());
        let data = data_in(None, "nonexistent").unwrap_err();
        assert!(data.to_string().contains("CRM_CONFORMANCE"), "{data}");
        assert_eq!(data.permitted_if(false), Ok(()));
    }
}
