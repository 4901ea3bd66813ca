//! Runs the system's programs, without a shell.

use std::fs::File;
use std::io::{Seek as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use nix::sys::memfd::{MFdFlags, memfd_create};

use super::Result;

const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/usr/libexec";
/// How much of a failed program's output is reported.
const MAX_LINES: usize = 12;

/// Looks for a program in the fixed [`PATH`].
pub fn find(name: &str) -> Option<PathBuf> {
    PATH.split(':').map(|directory| Path::new(directory).join(name)).find(|path| path.is_file())
}

/// The first of a database program's names under which it is installed.
pub fn installed(names: [&'static str; 2]) -> Result<&'static str> {
    names.into_iter().find(|name| find(name).is_some()).ok_or_else(|| {
        format!("{} is missing; install the package mariadb-server or mysql-server", names[0])
    })
}

/// Runs a program in the C locale, and returns its trimmed standard output. An error quotes the program's output.
pub fn run(name: &str, arguments: &[&str]) -> Result<String> {
    run_on(name, arguments, Stdio::null())
}

/// The same with a text on its standard input, which neither other users nor a disk get to see.
pub fn feed(name: &str, arguments: &[&str], input: &str) -> Result<String> {
    let in_memory = || -> std::io::Result<File> {
        let mut file = File::from(memfd_create(c"input", MFdFlags::MFD_CLOEXEC)?);
        file.write_all(input.as_bytes())?;
        file.rewind()?;
        Ok(file)
    };
    run_on(name, arguments, in_memory().map_err(about(name))?.into())
}

fn run_on(name: &str, arguments: &[&str], input: Stdio) -> Result<String> {
    let program = find(name).ok_or_else(|| format!("{name} is not installed"))?;
    let output = Command::new(program)
        .args(arguments)
        .env("PATH", PATH)
        .env("LC_ALL", "C")
        .stdin(input)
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
