//! `cargo xtask`: runs tests by tier and benchmarks, builds packages, and updates generated files.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command-line tool")]

mod plan;
mod summary;

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, ExitStatus};

use plan::{Benchmarks, Step, USAGE};
use summary::{LOG, Summary};

fn main() -> ExitCode {
    // `cargo run` sets the variable. The path from the build is wrong in a copy of a checkout with its `target`.
    let manifest_dir =
        std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or(env!("CARGO_MANIFEST_DIR").into());
    let root = Path::new(&manifest_dir).parent().unwrap_or(Path::new("."));
    let arguments: Vec<String> =
        std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    if matches!(arguments[..], ["help" | "--help" | "-h", ..]) {
        println!("{USAGE}");
        return ExitCode::SUCCESS;
    }
    let benchmarks = benchmarks(&root.join("tests/bench"));
    if arguments == ["bench"] {
        benchmarks.keys().for_each(|name| println!("{name}"));
        return ExitCode::SUCCESS;
    }
    let has_executable = std::env::var_os("CRM").is_some_and(|path| !path.is_empty());
    match plan::steps(&arguments, &benchmarks, has_executable) {
        Ok(steps) => {
            steps.iter().try_for_each(|step| run(root, step)).err().unwrap_or(ExitCode::SUCCESS)
        }
        Err(message) => {
            eprintln!("xtask: {message}");
            ExitCode::from(2)
        }
    }
}

/// Finds the benchmarks: Cargo's targets, and the Python programs beside them.
fn benchmarks(directory: &Path) -> Benchmarks {
    let read = |path: &Path| std::fs::read_to_string(path).unwrap_or_default();
    let program = |path: PathBuf| {
        let name = path.file_stem()?.to_str()?.to_owned();
        let is_script =
            path.extension().is_some_and(|suffix| suffix == "py") && read(&path).starts_with("#!");
        let how = if is_script || path.join("__main__.py").exists() {
            plan::Benchmark::Python(path.to_str()?.to_owned())
        } else if path.extension().is_some_and(|suffix| suffix == "rs")
            || path.join("main.rs").exists()
        {
            plan::Benchmark::Rust
        } else {
            return None;
        };
        Some((name, how))
    };
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries.filter_map(|entry| program(entry.path())).collect()
}

/// Runs a step in the root of the repository. Fails with its exit status.
fn run(root: &Path, step: &Step) -> Result<(), ExitCode> {
    eprintln!("xtask: {step}");
    let program = match step.program.contains('/') {
        true => root.join(&step.program),
        false => PathBuf::from(&step.program),
    };
    let mut command = Command::new(program);
    command.args(&step.arguments).current_dir(root);
    // Build scripts depend on some of the variables that `cargo run` sets, and would run again.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            command.env_remove(&name);
        }
    }
    if let Some((name, value)) = step.variable {
        command.env(name, value);
    }
    let status = if step.is_summarized { summarize(root, command) } else { command.status() };
    match status {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => {
            let code = status.code().and_then(|code| u8::try_from(code).ok());
            Err(code.map_or(ExitCode::FAILURE, ExitCode::from))
        }
        Err(error) => {
            eprintln!("xtask: cannot run {}: {error}", step.program);
            Err(ExitCode::FAILURE)
        }
    }
}

/// Runs `cargo test`, logs its output, and prints a summary as it goes.
fn summarize(root: &Path, mut command: Command) -> io::Result<ExitStatus> {
    std::fs::create_dir_all(root.join("target"))?;
    let (mut log, (output, pipe)) = (std::fs::File::create(root.join(LOG))?, io::pipe()?);
    let mut child = command
        .env("CARGO_TERM_COLOR", "never")
        .stdout(pipe.try_clone()?)
        .stderr(pipe.try_clone()?)
        .spawn()?;
    // A process that a test has left behind keeps the pipe open, so a line marks the end.
    const END: &str = "\0";
    let waiter = std::thread::spawn(move || {
        let status = child.wait();
        writeln!(&pipe, "\n{END}").and(status)
    });
    let mut summary = Summary::default();
    for line in BufReader::new(output).split(b'\n') {
        let line = String::from_utf8_lossy(&line?).into_owned();
        if line == END {
            break;
        }
        writeln!(log, "{line}")?;
        summary.read(&line).inspect(|shown| println!("{shown}"));
    }
    let status = waiter.join().map_err(|_| io::Error::other("the wait for it has panicked"))??;
    let verdict = if status.success() { "ok" } else { "FAILED" };
    println!(
        "\n{LOG} has the whole output, and what the skipped tests need.\n{verdict}: {}",
        summary.total
    );
    Ok(status)
}
