//! `nginx`: the web and proxy server.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use nix::sys::signal::Signal;

use crate::declare::{Action, Agent, Code, Context, Failure, Kind, Outcome, Parameter};
use crate::web::check::{self, Test};
use crate::web::config::{self, Config};
use crate::web::daemon;

const PROGRAMS: [&str; 2] = ["/usr/sbin/nginx", "/usr/local/sbin/nginx"];
/// Every request must be done in this time, whatever the operation's own limit is.
const REQUEST: Duration = Duration::from_secs(20);

const fn text(name: &'static str, short: &'static str, long: &'static str) -> Parameter {
    Parameter { name, short, long, ..Parameter::OPTIONAL }
}

/// The declaration.
pub const AGENT: Agent = Agent {
    name: "nginx",
    stands_in_for: &["heartbeat"],
    short: "The web and proxy server nginx",
    long: "Starts nginx with a configuration, checks that its main process runs and, with check \
           levels 10, 20 and 30, that it serves what it should.",
    parameters: &[
        Parameter {
            name: "configfile",
            unique: true,
            short: "Configuration",
            long: "Its main configuration file. Default: the one nginx was built with.",
            ..Parameter::OPTIONAL
        },
        text("httpd", "Program", "The path of nginx, if it is not in a standard location."),
        Parameter {
            name: "port",
            kind: Kind::Integer(1, 65535),
            short: "Port of the status page",
            long: "Default: the first one with plain HTTP in the configuration.",
            ..Parameter::OPTIONAL
        },
        text(
            "status10url",
            "Page for check level 10",
            "Default: the location with stub_status in the configuration.",
        ),
        Parameter {
            name: "status10regex",
            default: Some("Reading: [0-9]+ Writing: [0-9]+ Waiting: [0-9]+"),
            short: "Expected content",
            long: "A POSIX extended regular expression, case-insensitive.",
            ..Parameter::OPTIONAL
        },
        text("testclient", "HTTP client", "curl, wget or another program. Only HTTPS needs one."),
        text("client", "HTTP client", "Another name for testclient."),
        text("test20url", "Page for check level 20", "A full URL, or a path on this server."),
        text("test20regex", "Expected content", "As status10regex."),
        text(
            "test20conffile",
            "File with tests for check level 20",
            "Lines \"test NAME\", url, match, user, password, client, client_opts, end.",
        ),
        text("test20name", "Test to run from that file", "Default: the first."),
        text(
            "external_monitor30_cmd",
            "Command for check level 30",
            "A program and its arguments; exit status 0 means healthy.",
        ),
        text("options", "Further options", "Passed to nginx when it is started."),
    ],
    actions: &[
        Action::once("start", 40),
        Action::once("stop", 60),
        Action::once("reload", 40),
        Action::monitor(30, 10),
        Action::monitor_depth(30, 30, 10),
        Action::monitor_depth(45, 60, 20),
        Action::monitor_depth(60, 120, 30),
    ],
    run,
};

/// The server that the parameters describe.
struct Server<'a> {
    context: &'a Context,
    program: PathBuf,
    file: PathBuf,
    config: Config,
    pid_file: PathBuf,
}

fn footprint(context: &Context) -> daemon::Footprint {
    daemon::Footprint::of_configuration(context, AGENT.name)
}

fn run(context: &Context, action: &str) -> Outcome {
    let server = match Server::find(context) {
        Ok(server) => server,
        // The program or the configuration may have vanished while the server was running.
        Err(_) if action == "stop" => return footprint(context).stop(context.grace()),
        Err(_) if action == "monitor" => return Ok(Code::NotRunning),
        Err(failure) => return Err(failure),
    };
    match action {
        "start" => server.start(),
        "stop" => server.stop(),
        "reload" => server.reload(),
        "monitor" => server.monitor(),
        _ => server.validate(),
    }
}

impl<'a> Server<'a> {
    fn find(context: &'a Context) -> Result<Self, Failure> {
        let given = context.text("httpd").map(PathBuf::from);
        let usual = PROGRAMS.into_iter().map(PathBuf::from);
        let program = given.into_iter().chain(usual).find(|path| daemon::is_program(path));
        let program = program.ok_or_else(|| {
            Failure::new(Code::NotInstalled, "the program nginx is not installed")
        })?;
        let file = match context.text("configfile") {
            Some(file) => PathBuf::from(file),
            None => built_in(&program, "--conf-path=")
                .unwrap_or_else(|| PathBuf::from("/etc/nginx/nginx.conf")),
        };
        let wrong = |why: String| Failure::new(Code::NotConfigured, why);
        let config = config::nginx(&file).map_err(wrong)?;
        let pid_file = match config.first("pid").and_then(|words| words.first()) {
            Some(path) => PathBuf::from(path),
            None => {
                built_in(&program, "--pid-path=").unwrap_or_else(|| PathBuf::from("/run/nginx.pid"))
            }
        };
        Ok(Self { context, program, file, config, pid_file })
    }

    fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        command.args(self.context.text("options").unwrap_or_default().split_whitespace());
        command
    }

    fn main(&self) -> Option<i32> {
        daemon::main_process(&self.pid_file, &self.program)
    }

    /// nginx's own opinion of its configuration.
    fn check_config(&self) -> Result<(), String> {
        daemon::check(self.command().arg("-t").arg("-c").arg(&self.file))
    }

    fn addresses(&self) -> BTreeSet<SocketAddr> {
        let words = self.config.all("listen").filter_map(|words| words.first());
        words.filter_map(|word| config::listens_on(word)).collect()
    }

    fn start(&self) -> Outcome {
        if self.main().is_some() {
            return Ok(Code::Ok);
        }
        // The original's code, though 6 would fit better.
        self.check_config().map_err(|why| Failure::new(Code::NotInstalled, why))?;
        // Workers that outlived their main process would hold the ports.
        daemon::end(&self.pid_file, &self.program, &self.file, &[])?;
        daemon::are_free(&self.addresses(), Code::Error)?;
        footprint(self.context).record(&self.pid_file, &self.program, &self.file)?;
        daemon::launch(self.command().arg("-c").arg(&self.file))?;
        daemon::until_it_runs(self.context.timeout(), || self.monitor())
    }

    fn stop(&self) -> Outcome {
        let grace = self.context.grace();
        daemon::end(&self.pid_file, &self.program, &self.file, &[(Signal::SIGTERM, grace)])?;
        footprint(self.context).stop(self.context.grace())
    }

    fn reload(&self) -> Outcome {
        match self.main() {
            Some(main) => {
                daemon::signal(&[main], Signal::SIGHUP);
                Ok(Code::Ok)
            }
            None => self.start(),
        }
    }

    fn monitor(&self) -> Outcome {
        if self.main().is_none() {
            return daemon::without_main(&self.pid_file, &self.program, &self.file);
        }
        let level = self.context.variable("OCF_CHECK_LEVEL").and_then(|text| text.parse().ok());
        match level.unwrap_or(0) {
            ..10 => {}
            10..20 => self.status_test().perform(&self.base(), REQUEST)?,
            20..30 => self.extended_test()?.perform(&self.base(), REQUEST)?,
            _ => self.external()?,
        }
        Ok(Code::Ok)
    }

    fn client(&self) -> Option<&str> {
        self.context.text("testclient").or(self.context.text("client"))
    }

    /// Where the server is asked: the given port, or preferably the first with plain HTTP.
    fn base(&self) -> String {
        if let Some(port) = self.context.text("port") {
            return format!("http://localhost:{port}");
        }
        let words = self.config.all("listen").filter_map(|words| words.first());
        let first = words.filter_map(|word| config::listens_on(word)).next();
        self.config
            .plain_http_address()
            .or(first)
            .map_or("http://localhost:80".to_owned(), config::base_url)
    }

    fn status_test(&self) -> Test {
        let location = || self.config.location_of(&["stub_status"]).unwrap_or("/nginx_status");
        Test {
            url: self.context.text("status10url").unwrap_or_else(location).to_owned(),
            regex: self.context.text("status10regex").unwrap_or_default().to_owned(),
            client: self.client().map(str::to_owned),
            ..Test::default()
        }
    }

    fn extended_test(&self) -> Result<Test, Failure> {
        let names = ["test20conffile", "test20name", "test20url", "test20regex"];
        check::extended(self.context, names, self.client(), Code::NotConfigured)
    }

    fn external(&self) -> Result<(), Failure> {
        let wrong = |reason: String| Failure::new(Code::NotConfigured, reason);
        let mut words =
            self.context.text("external_monitor30_cmd").unwrap_or_default().split_whitespace();
        let program = words.next().ok_or_else(|| {
            wrong("check level 30 needs the parameter \"external_monitor30_cmd\"".to_owned())
        })?;
        if !check::installed(program) {
            return Err(wrong(format!("the command \"{program}\" is not installed")));
        }
        // The original's code for a check that fails.
        let failed = |why: String| Failure::new(Code::NotRunning, format!("{program}: {why}"));
        daemon::check(Command::new(program).args(words)).map_err(failed)
    }

    fn validate(&self) -> Outcome {
        self.config.roots_exist("root")?;
        let wrong = |why: String| Failure::new(Code::NotConfigured, why);
        self.check_config().map_err(wrong)?;
        if self.context.text("status10url").is_some() {
            self.status_test().sane()?;
        }
        if ["test20conffile", "test20url", "test20regex"]
            .iter()
            .any(|name| self.context.text(name).is_some())
        {
            self.extended_test()?.sane()?;
        }
        if self.main().is_none() {
            daemon::are_free(&self.addresses(), Code::Args)?;
        }
        Ok(Code::Ok)
    }
}

/// A path that the program was built with.
fn built_in(program: &Path, option: &str) -> Option<PathBuf> {
    let output = Command::new(program).arg("-V").output().ok()?;
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    said.split_whitespace().find_map(|word| word.strip_prefix(option)).map(PathBuf::from)
}
