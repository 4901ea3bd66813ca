//! Whether nginx has what its configuration names, and accepts its syntax.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use crm_api::observation::Outcome;
use tokio::process::Command;

use super::host::Host;
use crate::program::block_on;

const TIMEOUT: Duration = Duration::from_secs(5);
const NOBODY: u32 = 65534;
/// The messages of the parser. All failures have the same exit status, including those that the test itself causes.
const SYNTAX_ERRORS: [&str; 7] = [
    "unknown directive",
    "unexpected ",
    "is not terminated",
    "is not allowed here",
    "invalid number of arguments",
    "invalid parameter",
    "is duplicate",
];

impl Host<'_> {
    pub fn nginx(&mut self, program: &str, config: &str) {
        let server = self.program(&[program]);
        // The path may only be a guess.
        if !self.storage.is_local(Path::new(config)) || !Path::new(config).is_file() {
            return self.path(Path::new(config));
        }
        let content = self.required(|host| host.configuration(Path::new(config), |_| true));
        if let Some(server) = server.filter(|_| content.is_whole()) {
            self.syntax(&server, config, &content.lines, parse);
        }
    }
}

/// As root, the test would create logs and bind the service's ports. Without privileges it ends at the first key or at the PID
/// file, both of which follow the parser.
fn parse(server: &Path, config: &str) -> Option<Outcome> {
    let mut command = Command::new(server);
    command
        .args(["-t", "-c", config])
        .uid(NOBODY)
        .gid(NOBODY)
        .current_dir("/")
        .stdin(Stdio::null())
        .kill_on_drop(true);
    let output = block_on(async { tokio::time::timeout(TIMEOUT, command.output()).await })
        .ok()?
        .ok()?
        .ok()?;
    let error = syntax_error(&String::from_utf8_lossy(&output.stderr));
    Some(error.map_or(Outcome::Present(String::new()), |it| {
        Outcome::Missing(format!("nginx rejects its configuration: {it}"))
    }))
}

fn syntax_error(log: &str) -> Option<String> {
    let fatal = log.lines().find_map(|line| Some(line.split_once("[emerg] ")?.1))?;
    // In the format of its log, a process ID comes first.
    let text = fatal.trim_start_matches(|c: char| c.is_ascii_digit() || "#: ".contains(c));
    SYNTAX_ERRORS.iter().any(|it| text.contains(it)).then(|| text.into())
}

#[cfg(test)]
mod tests {
    use super::syntax_error;

    #[test]
    fn the_lack_of_privileges_is_no_syntax_error() {
        assert_eq!(
            syntax_error("nginx: [emerg] open() \"/run/nginx.pid\" failed (13: Permission denied)"),
            None
        );
        let log = "nginx: [warn] x\n2027/01/01 03:00:00 [emerg] 7#7: unknown directive \"a\" in /etc/x:1\n";
        assert_eq!(syntax_error(log).unwrap(), "unknown directive \"a\" in /etc/x:1");
    }
}
