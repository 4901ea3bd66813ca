//! Runs the system's programs, without a shell.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::Result;

const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/usr/libexec";
/// How much of a failed program's output is reported.
const MAX_LINES: usize = 12;

/// Looks for a program in the fixed [`PATH`].
pub fn find(name: &str) -> Option<PathBuf> {
    PATH.split(':').map(|directory| Path::new(directory).join(name)).find(|path| path.is_file())
}

/// Runs a program in the C locale, and returns its trimmed standard output. An error quotes the program's output.
pub fn run(name: &str, arguments: &[&str]) -> Result<String> {
    let program = find(name).ok_or_else(|| format!("{name} is not installed"))?;
    let output = Command::new(program)
        .args(arguments)
        .env("PATH", PATH)
        .env("LC_ALL", "C")
        .stdin(Stdio::null())
        .output()
        .map_err(about(name))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).trim().into());
    }

    let diagnostics = if output.stderr.is_empty() { &output.stdout } else { &output.stderr };
    let text = String::from_utf8_lossy(diagnostics);
    let lines = Vec::from_iter(text.trim().lines().take(MAX_LINES));
    Err(format!(
        "'{name} {}' has failed ({}): {}",
        arguments.join(" "),
        output.status,
        lines.join("\n")
    ))
}

/// Returns a function for `map_err` that prefixes an I/O error with the path.
pub fn about(path: impl AsRef<Path>) -> impl Fn(std::io::Error) -> String {
    move |error| format!("{}: {error}", path.as_ref().display())
}
