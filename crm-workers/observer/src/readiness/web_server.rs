//! Has nginx, Apache or HAProxy test its own configuration.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Instant;

use crm_api::observation::{Need, Outcome};
use nix::errno::Errno;

use super::command::{self, Exit};
use super::configuration::Content;
use super::host::{Finding, Host};
use super::sandbox::{self, Sandbox};
use super::storage::paths_in;

/// How often a test is repeated with another empty file in place of one on a volume.
const MAX_STAND_INS: usize = 16;
/// Does what the agent `apache` does before a start: it reads the files in its first argument, and creates the directory
/// of the PID file, which is gone after a boot. Then it runs the other arguments.
const WITH_SCRIPTS: &str = r#"
    for file in $1; do [ ! -f "$file" ] || . "$file" > /dev/null; done
    [ -z "$APACHE_PID_FILE" ] || mkdir -p "$(dirname "$APACHE_PID_FILE")" 2> /dev/null
    shift
    exec "$@"
"#;
/// Debian's script with the variables of Apache's configuration.
pub const DEBIAN_VARIABLES: &str = "/etc/apache2/envvars";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Nginx,
    Apache,
    HaProxy,
}

impl Kind {
    pub fn of_program(path: &str) -> Option<Kind> {
        match path.rsplit('/').next()? {
            "nginx" => Some(Kind::Nginx),
            "apachectl" | "apache2ctl" | "apache2" | "httpd" => Some(Kind::Apache),
            "haproxy" => Some(Kind::HaProxy),
            _ => None,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Kind::Nginx => "nginx",
            Kind::Apache => "Apache",
            Kind::HaProxy => "HAProxy",
        }
    }

    fn test_option(self) -> &'static str {
        if self == Kind::HaProxy { "-c" } else { "-t" }
    }

    pub fn config_option(self) -> &'static str {
        if self == Kind::Nginx { "-c" } else { "-f" }
    }

    fn usual_config(self) -> &'static str {
        match self {
            Kind::Nginx => "/etc/nginx/nginx.conf",
            Kind::Apache if Path::new("/etc/debian_version").exists() => {
                "/etc/apache2/apache2.conf"
            }
            Kind::Apache => "/etc/httpd/conf/httpd.conf",
            Kind::HaProxy => "/etc/haproxy/haproxy.cfg",
        }
    }

    /// The fatal error in the output of a failed test, without what changes from one run to the next.
    fn complaint(self, output: &str) -> String {
        let after = |level| output.lines().find_map(|line| Some(line.split_once(level)?.1));
        let without_process = |text: &str| {
            text.trim_start_matches(|c: char| c.is_ascii_digit() || "#(): ".contains(c)).to_string()
        };

        let error = match self {
            Kind::Nginx => after("[emerg]").map(without_process),
            Kind::HaProxy => after("[ALERT]").map(without_process),
            // Its errors have no level, and may span lines. The warnings come first.
            Kind::Apache => output.find("Syntax error").map(|start| output[start..].to_string()),
        };
        let whole = || Vec::from_iter(output.lines().map(command::without_tags)).join(" ");
        command::shortened(&error.unwrap_or_else(whole))
    }
}

/// A server, as its resource would start it.
pub struct WebServer {
    pub kind: Kind,
    /// The first one that is installed counts.
    pub programs: Vec<String>,
    pub arguments: Vec<String>,
    pub variables: Vec<(String, String)>,
    /// Shell scripts that set further variables, separated by blanks.
    pub scripts: Option<String>,
    /// The user and the group, unless it is started as root.
    pub account: Option<(String, String)>,
}

/// What the runs of a test have shown.
struct Trial {
    exit: Exit,
    /// The files on a volume for which it got an empty one.
    stand_ins: Vec<PathBuf>,
}

impl WebServer {
    pub fn new(kind: Kind, programs: Vec<String>, arguments: Vec<String>) -> WebServer {
        WebServer { kind, programs, arguments, variables: Vec::new(), scripts: None, account: None }
    }

    /// The main files of its configuration that the arguments name.
    fn configs(&self) -> Vec<&str> {
        let pairs = self.arguments.windows(2).filter(|pair| pair[0] == self.kind.config_option());
        pairs.map(|pair| pair[1].as_str()).collect()
    }

    /// The test in words that an administrator can run. Other arguments may be secret.
    fn subject(&self, program: &Path) -> String {
        // Debian's server rejects its configuration without the variables that the wrapper sets.
        let needs_wrapper = program == Path::new("/usr/sbin/apache2")
            && self.scripts.as_deref() == Some(DEBIAN_VARIABLES);
        let program = if needs_wrapper { Path::new("/usr/sbin/apache2ctl") } else { program };

        let options =
            self.configs().into_iter().map(|path| format!(" {} {path}", self.kind.config_option()));
        format!("{} {}{}", program.display(), self.kind.test_option(), String::from_iter(options))
    }

    fn test(&self, program: &Path, deadline: Instant) -> Result<Exit, String> {
        let program = program.to_string_lossy();
        let mut line = Vec::new();
        if let Some((user, group)) = &self.account {
            line.extend(["/usr/bin/setpriv", "--init-groups", "--reuid", user, "--regid", group]);
        }
        if let Some(scripts) = &self.scripts {
            line.extend(["/bin/sh", "-c", WITH_SCRIPTS, "sh", scripts]);
        }
        line.extend([&*program, self.kind.test_option()]);

        // With these words apachectl would start the server.
        let is_order = |word: &&str| self.kind == Kind::Apache && ["-k", "start"].contains(word);
        line.extend(self.arguments.iter().map(String::as_str).filter(|word| !is_order(word)));

        // The C library's messages must be in English to be recognized.
        let variables = [self.variables.clone(), vec![("LC_ALL".into(), "C".into())]].concat();
        command::run(Path::new(line[0]), &line[1..], &variables, deadline)
    }

    /// Repeats the test with an empty file for each one on a volume that it lacks, so that the other files are tested.
    fn try_out(&self, program: &Path, host: &Host<'_>, sandbox: &Sandbox) -> Result<Trial, String> {
        let storage = host.storage;
        let mut stand_ins = Vec::new();
        loop {
            let exit = self.test(program, host.deadline)?;
            if exit.status == 0 || stand_ins.len() >= MAX_STAND_INS {
                return Ok(Trial { exit, stand_ins });
            }

            let complaint = self.kind.complaint(&exit.stderr);
            let lacking = storage.unreachable_in(&complaint);
            let is_replaced =
                |path: &&Path| storage.follow(path).is_some_and(|end| sandbox.stand_in(&end));
            match lacking.filter(is_replaced) {
                Some(path) => stand_ins.push(path.to_path_buf()),
                None => return Ok(Trial { exit, stand_ins }),
            }
        }
    }
}

impl Host<'_> {
    pub fn web_server(&mut self, server: &WebServer) {
        let names = Vec::from_iter(server.programs.iter().map(String::as_str));
        let program = self.program(&names);

        let mut configs = Vec::from_iter(server.configs().into_iter().map(Path::new));
        if configs.is_empty() {
            configs.push(Path::new(server.kind.usual_config()));
        }
        let mut content = Content::default();
        for path in &configs {
            let part = self.configuration(path, |_| true);
            content.is_partial |= part.is_partial;
            content.lines.extend(part.lines);
        }

        // The check of the program has the reason.
        let Some(program) = program else { return };
        let subject = server.subject(&program);
        configs.retain(|path| path.is_absolute());
        if !configs.iter().all(|path| self.can_reach(Need::Test, &subject, path)) {
            return;
        }

        match sandbox::run(self.storage, |sandbox| server.try_out(&program, self, sandbox)) {
            Ok(Ok(trial)) => self.judge(server, &subject, &trial, &content),
            Ok(Err(reason)) => self.give_up(Need::Test, &subject, &reason),
            Err(error) => {
                let reason = format!("it cannot be isolated from the running services: {error}");
                let is_setup = error.kind() == io::ErrorKind::PermissionDenied;
                let finding = if is_setup { Finding::skipped } else { Finding::unknown };
                self.found.push(finding(Need::Test, &subject, &reason));
            }
        }
    }

    fn judge(&mut self, server: &WebServer, subject: &str, trial: &Trial, content: &Content) {
        let Trial { exit, stand_ins } = trial;
        for path in stand_ins {
            self.can_reach(Need::File, &path.to_string_lossy(), path);
        }
        if exit.status == 0 {
            return self.add(Need::Test, subject, Outcome::Present(String::new()));
        }

        let output = if exit.stderr.trim().is_empty() { &exit.stdout } else { &exit.stderr };
        let complaint = server.kind.complaint(output);
        let obstacle =
            self.storage.unreachable_in(&complaint).and_then(|path| self.storage.obstacle(path));
        if let Some(reason) = obstacle {
            return self.skip(Need::Test, subject, &reason);
        }

        if let Some(reason) = self.limit_of_sandbox(&complaint) {
            // nginx opens its logs after it has accepted the configuration.
            if output.contains("syntax is ok") {
                self.add(Need::Test, subject, Outcome::Present(String::new()));
                self.log_directories(content);
                return self.skip(
                    Need::File,
                    &format!("the files that '{subject}' creates"),
                    &reason,
                );
            }
            return self.skip(Need::Test, subject, &reason);
        }

        let reason = format!("{} rejects its configuration: {complaint}", server.kind.name());
        // The test may have lacked a definition or a privilege. That is ruled out if it passes on another node.
        let is_doubtful = content.is_partial || !stand_ins.is_empty() || server.account.is_some();
        let outcome = if is_doubtful { Outcome::Absent(reason) } else { self.failure(reason) };
        self.add(Need::Test, subject, outcome);
    }

    /// Why a test's complaint is due to its view of the machine, if it is.
    fn limit_of_sandbox(&self, complaint: &str) -> Option<String> {
        if complaint.contains(Errno::EROFS.desc()) {
            return Some(format!("the test may not write to a disk: {complaint}"));
        }

        let mut paths = paths_in(complaint).filter_map(|path| self.storage.follow(path));
        let hidden = paths.find(|path| sandbox::hides(path))?;
        Some(format!("the test cannot see {}", hidden.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_complaint_has_no_time_and_no_process_id() {
        let nginx = "nginx: [warn] x\n2027/01/01 03:00:00 [emerg] 7#7: unknown directive \"a\" in /etc/x:1\n";
        assert_eq!(Kind::Nginx.complaint(nginx), "unknown directive \"a\" in /etc/x:1");

        let haproxy = "[NOTICE]   (71) : haproxy version is 2.6\n[ALERT]    (71) : config : parsing [/etc/x:3] : no\n";
        assert_eq!(Kind::HaProxy.complaint(haproxy), "config : parsing [/etc/x:3] : no");

        let apache = "[Fri Jan 01 03:00:00 2027] [core:crit] [pid 7] AH00000: no\n";
        assert_eq!(Kind::Apache.complaint(apache), "AH00000: no");
    }

    #[test]
    fn the_test_of_debians_apache_is_named_with_its_wrapper() {
        let mut server = WebServer::new(Kind::Apache, Vec::new(), Vec::new());
        server.scripts = Some(DEBIAN_VARIABLES.into());
        assert_eq!(server.subject(Path::new("/usr/sbin/apache2")), "/usr/sbin/apache2ctl -t");
        assert_eq!(server.subject(Path::new("/usr/sbin/httpd")), "/usr/sbin/httpd -t");
    }
}
