//! `crm_report`: Pacemaker's command line for `crm report`.

use std::process::ExitCode;

use crm_language::message::Message;

use crate::printer::Printer;

const USAGE: &str = "\
Usage: crm_report [OPTION ...] [DEST]

Collects the configuration, and the history and log of each member, into DEST.tar.gz.

  -f, --from TIME        when the problem began ('2026-11-20 14:30', 2h)
  -t, --to TIME          when it ended; now by default
  -d, --as-directory     leave a directory, not an archive
  -p PATTERN             also mask the values of parameters that match PATTERN
      --dest DEST        the same as DEST
  -n, --nodes NAMES      of the other members, only these
  -S, --single-node      this node only
  -v, --version          the version

Accepted for compatibility, and ignored: -V, -M, -C, -c, -l, -L, -D, -u, -e, -T,
--cts-log, --sos-mode.
";

/// Options without a value that change nothing.
const FLAGS: &[&str] = &["-V", "-M", "-C", "--corosync", "--sos-mode", "--features"];
/// Options with a value that change nothing.
const VALUES: &[&str] = &[
    "-c",
    "--cluster",
    "-l",
    "--logfile",
    "-L",
    "-D",
    "--max-depth",
    "-u",
    "--user",
    "-e",
    "--rsh",
    "-T",
    "--cts",
    "--cts-log",
];

/// What is done: a text is printed, or the shell gets these words.
#[derive(Debug, PartialEq)]
enum Plan {
    Print(String),
    Run(Vec<String>),
}

/// Runs `crm_report`.
pub fn main(arguments: &[String]) -> ExitCode {
    let mut printer = Printer::default();
    match plan(arguments) {
        Ok(Plan::Print(text)) => {
            printer.print(&text);
            ExitCode::SUCCESS
        }
        Ok(Plan::Run(words)) => crate::run(&words, &[]),
        Err(text) => {
            printer.say(&Message::error(text).help("see 'crm_report --help'"));
            ExitCode::from(64)
        }
    }
}

fn plan(arguments: &[String]) -> Result<Plan, String> {
    let mut words = vec!["report".to_string()];
    let (mut masked, mut name) = (Vec::new(), None);
    let mut rest = arguments.iter();
    while let Some(word) = rest.next() {
        let (option, attached) = match word.split_once('=') {
            Some((option, value)) if option.starts_with("--") => (option, Some(value.to_string())),
            _ => (word.as_str(), None),
        };
        let mut value = || {
            let value = attached.clone().or_else(|| rest.next().cloned());
            value.ok_or_else(|| format!("{option} needs a value"))
        };
        match option {
            "-h" | "--help" => return Ok(Plan::Print(USAGE.into())),
            "-v" | "--version" => {
                return Ok(Plan::Print(format!("crm_report {}", crm_tools::compat::VERSION)));
            }
            "-f" | "--from" => words.extend(["-f".into(), value()?]),
            "-t" | "--to" => words.extend(["-t".into(), value()?]),
            "-d" | "--as-directory" => words.push("-d".into()),
            "-p" => masked.push(value()?.replace(".*", "*")),
            "-n" | "--nodes" => words.extend(["-n".into(), value()?]),
            "-S" | "--single-node" => words.push("-S".into()),
            "--dest" => name = Some(value()?),
            flag if FLAGS.contains(&flag) => {}
            ignored if VALUES.contains(&ignored) => drop(value()?),
            unknown if unknown.starts_with('-') => {
                return Err(format!("no such option: {unknown}"));
            }
            _ if name.is_some() => return Err(format!("name only one destination: {word}")),
            destination => name = Some(destination.to_string()),
        }
    }
    words.extend(name);
    if !masked.is_empty() {
        // The names that are masked by default stay so.
        let patterns = format!("core.obscure_pattern=passw* {}", masked.join(" "));
        words.splice(0..0, ["-o".to_string(), patterns]);
    }
    Ok(Plan::Run(words))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn planned(line: &[&str]) -> Result<Plan, String> {
        plan(&line.iter().map(ToString::to_string).collect::<Vec<_>>())
    }

    fn run(words: &[&str]) -> Result<Plan, String> {
        Ok(Plan::Run(words.iter().map(ToString::to_string).collect()))
    }

    #[test]
    fn the_line_of_pacemaker_becomes_ours() {
        let line =
            ["--from=2011-12-14 13:05:00", "-n", "a b", "-l", "/var/log/x", "-d", "/tmp/out"];
        let words = ["report", "-f", "2011-12-14 13:05:00", "-n", "a b", "-d", "/tmp/out"];
        assert_eq!(planned(&line), run(&words));
        let line = ["-S", "-p", "token.*", "--dest", "x"];
        let words = ["-o", "core.obscure_pattern=passw* token*", "report", "-S", "x"];
        assert_eq!(planned(&line), run(&words));
        assert!(
            planned(&["-f"]).is_err() && planned(&["-Z"]).is_err() && planned(&["a", "b"]).is_err()
        );
    }
}
