//! The database server that the resource's parameters describe: its files, programs and options.
//!
//! [`processes`] finds the server's processes, [`prepare`] sets up its files before a start, [`start`] launches it and
//! waits for it, and [`stop`] ends it.
//!
//! A *note* is a small run-time file in which one action leaves state for later actions. A *wrapper* is a script such
//! as `mysqld_safe`, which starts the actual server.

mod prepare;
mod processes;
mod start;
mod stop;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use nix::unistd::{Gid, Group, Uid, User};

use super::client::{Client, SECRETS};
use super::options::Options;
use super::settings::{self, Setting};
use super::timeouts::{HUNG, Timeouts};
use crate::declare::{Code, Context, Failure};
use crate::launch::Launch;
use crate::state::StateFile;
use crate::web::daemon;

/// Where a [reseed](super::reseed) keeps its copy of the primary and the old files, within the data directory.
/// MySQL does not search a hidden directory for tables.
pub const WORKSPACE: &str = ".crm-reseed";
/// Where a program is searched if a parameter names it without a directory.
const PROGRAM_DIRECTORIES: [&str; 5] =
    ["/usr/sbin", "/usr/libexec", "/usr/local/sbin", "/usr/bin", "/usr/local/bin"];
/// The configuration file of Debian and its derivatives, and that of other distributions.
const CONFIGS: [&str; 2] = ["/etc/mysql/my.cnf", "/etc/my.cnf"];
/// The names of the notes that are valid for one run of the server.
const NOTES: [&str; 13] = [
    HUNG,
    "history",
    "checkpoint",
    "deferred",
    "no-login",
    "scheduler",
    "restarted",
    "adopted",
    "primary",
    "password",
    "backlog",
    "log-filter",
    "log-unflushed",
];

/// A server and its files. It need not be running.
pub struct Server<'a> {
    context: &'a Context,
    pid_file: PathBuf,
    socket: PathBuf,
    /// The data directory.
    data: PathBuf,
    /// Found only when it is needed, because that runs a program.
    error_log: OnceLock<PathBuf>,
    /// Starts the server's processes, and lets later actions find them.
    launch: Launch,
}

impl<'a> Server<'a> {
    /// The server that the parameters describe.
    pub fn new(context: &'a Context) -> Self {
        let pid_file = PathBuf::from(context.text("pid").unwrap_or_default());
        let launch = Launch::new(context, &format!("mysql{}", pid_file.display()));

        Self {
            context,
            pid_file,
            socket: effective_path(context, "socket"),
            data: effective_path(context, "datadir"),
            error_log: OnceLock::new(),
            launch,
        }
    }

    /// The data directory.
    pub fn data(&self) -> &Path {
        &self.data
    }

    /// The server's socket.
    pub fn socket(&self) -> &Path {
        &self.socket
    }

    /// The configuration file.
    pub fn config(&self) -> &str {
        if let Some(config) = self.context.text("config") {
            return config;
        }
        CONFIGS.into_iter().find(|file| Path::new(file).is_file()).unwrap_or(CONFIGS[0])
    }

    fn error_log(&self) -> &Path {
        self.error_log.get_or_init(|| {
            self.configured_error_log().unwrap_or_else(|| self.parameter("log").into())
        })
    }

    /// The server's own `log_error`, unless the parameter `log` overrides it.
    fn configured_error_log(&self) -> Option<PathBuf> {
        if self.context.variable("OCF_RESKEY_log").is_some_and(|log| !log.is_empty()) {
            return None;
        }

        let path = PathBuf::from(self.options().ok()?.path("log-error")?);
        // The server would complete any other name.
        (path.is_absolute() && path.extension().is_some()).then_some(path)
    }

    /// The value of a parameter, or the empty string if it is unset and has no default.
    fn parameter(&self, name: &str) -> &str {
        self.context.text(name).unwrap_or_default()
    }

    /// A note of this server. Its start and its stop remove those in [`NOTES`].
    pub fn note(&self, name: &str) -> StateFile {
        StateFile::in_place(self.context, &format!("mysql{}.{name}", self.pid_file.display()))
    }

    fn remove_notes(&self) -> Result<(), Failure> {
        NOTES.iter().try_for_each(|name| self.note(name).remove())
    }

    /// A client for the account whose name and password are in these two parameters.
    pub fn client(
        &self,
        user_parameter: &str,
        password_parameter: &str,
    ) -> Result<Client<'_>, Failure> {
        let name = self.parameter("client_binary");
        let Some(program) = self.companion(&[name, "mariadb", "mysql"]) else {
            return Err(Failure::new(Code::Error, format!("the client {name} is not installed")));
        };

        let user = self.parameter(user_parameter);
        let password = self.context.text(password_parameter);
        Ok(Client::new(program, &self.socket, user, password, self.timeouts()))
    }

    /// How long this action waits for the server.
    pub fn timeouts(&self) -> Timeouts {
        Timeouts::new(self.context, self.has_hung())
    }

    /// Whether the server was the primary when the agent could last ask it. `None` if no role was noted.
    pub fn was_primary(&self) -> Result<Option<bool>, Failure> {
        let noted = self.note("primary").read()?;
        Ok(noted.and_then(|text| text.parse().ok()))
    }

    /// Whether the last monitor has waited in vain for an answer.
    fn has_hung(&self) -> bool {
        self.note(HUNG).read().is_ok_and(|note| note.is_some())
    }

    /// Checks that the server can be started on this node, and returns its user and group.
    pub fn validate(&self) -> Result<(Uid, Gid), Failure> {
        let missing = |reason: String| Err(Failure::new(Code::NotInstalled, reason));

        self.program()?;
        let config = self.config();
        if !Path::new(config).is_file() {
            return missing(format!("the configuration {config} does not exist on this node"));
        }
        if !self.data.is_dir() {
            return missing(format!("the data directory {} does not exist", self.data.display()));
        }

        let user_name = self.parameter("user");
        let Ok(Some(user)) = User::from_name(user_name) else {
            return missing(format!("there is no user {user_name} on this node"));
        };
        let group_name = self.parameter("group");
        let Ok(Some(group)) = Group::from_name(group_name) else {
            return missing(format!("there is no group {group_name} on this node"));
        };
        Ok((user.uid, group.gid))
    }
}

// The installed programs.
impl Server<'_> {
    /// The program that a start runs: the server, or its wrapper.
    pub fn program(&self) -> Result<PathBuf, Failure> {
        let names = match self.context.text("binary") {
            Some(name) => vec![name],
            None => vec!["mariadbd", "mysqld", "mysqld_safe"],
        };

        names.iter().find_map(|name| find_program(name)).ok_or_else(|| {
            Failure::new(Code::NotInstalled, format!("the server ({}) is not installed", names[0]))
        })
    }

    /// The server itself, even if the parameter names a wrapper.
    pub fn unwrapped(&self) -> Result<PathBuf, Failure> {
        let program = self.program()?;
        let is_wrapper = program.to_string_lossy().ends_with("safe");

        match self.companion(&["mysqld"]) {
            Some(server) if is_wrapper => Ok(server),
            _ => Ok(program),
        }
    }

    /// The first of these programs that is installed. Each is searched in the server's installation, then in the
    /// system.
    pub fn companion(&self, names: &[&str]) -> Option<PathBuf> {
        let server = self.program().ok();
        let prefix = server.as_deref().and_then(|server| server.parent()?.parent());

        names.iter().find_map(|name| {
            let bundled = prefix.and_then(|prefix| find_in_installation(prefix, name));
            bundled.or_else(|| find_program(name))
        })
    }

    /// Whether the installed server is MariaDB.
    pub fn is_mariadb(&self) -> Result<bool, Failure> {
        Ok(self.version()?.contains("MariaDB"))
    }

    /// The output of `--version`, or the empty string if the server cannot be run.
    fn version(&self) -> Result<String, Failure> {
        Ok(Options::ask(&self.unwrapped()?, &["--version"]).unwrap_or_default())
    }
}

// Options and command lines.
impl Server<'_> {
    /// The administrator's options: the configuration file, then `datadir`, then `additional_parameters`.
    pub fn options(&self) -> Result<Options, Failure> {
        let configured = Options::read(&self.unwrapped()?, self.config())
            .map_err(|reason| Failure::new(Code::Error, reason))?;
        Ok(configured.then(&self.option("datadir", "datadir")).then(self.additional_parameters()))
    }

    /// The options for the table of [`settings`] with which the server starts, including its defaults.
    pub fn starting_settings(&self) -> Result<Options, Failure> {
        let defaults = Options::defaults(&self.unwrapped()?)
            .map_err(|reason| Failure::new(Code::Error, reason))?;
        Ok(defaults.then(&self.options()?.0).only(settings::ALL.iter().map(Setting::option_name)))
    }

    fn additional_parameters(&self) -> &str {
        self.parameter("additional_parameters")
    }

    /// The option `--NAME=VALUE`, with the value of a parameter.
    pub fn option(&self, name: &str, parameter: &str) -> String {
        format!("--{name}={}", self.parameter(parameter))
    }

    /// A command with the server's configuration file, user and data directory.
    fn command(&self, program: &Path) -> Command {
        let mut command = Launch::command(program);

        // The configuration file must be the first option.
        command.arg(format!("--defaults-file={}", self.config()));
        command.args([self.option("user", "user"), format!("--datadir={}", self.data.display())]);

        command.current_dir(&self.data).stdout(Stdio::null()).stderr(Stdio::null());
        for name in SECRETS {
            command.env_remove(name);
        }
        command
    }
}

/// The path that the server uses for an option that is also a parameter. The parameter overrides the configuration
/// file, and an absolute path in `additional_parameters` overrides the parameter.
fn effective_path(context: &Context, name: &str) -> PathBuf {
    let additional = Options(context.text("additional_parameters").unwrap_or_default().into());

    match additional.path(name) {
        Some(path) if path.starts_with('/') => PathBuf::from(path),
        _ => PathBuf::from(context.text(name).unwrap_or_default()),
    }
}

/// Finds a program that is given by its path, or by its name in one of [`PROGRAM_DIRECTORIES`].
fn find_program(name: &str) -> Option<PathBuf> {
    if name.contains('/') {
        return Some(PathBuf::from(name)).filter(|path| daemon::is_program(path));
    }

    let mut paths = PROGRAM_DIRECTORIES.iter().map(|directory| Path::new(directory).join(name));
    paths.find(|path| daemon::is_program(path))
}

/// Finds a program in the installation under `prefix`, such as `/usr/local/mysql`.
fn find_in_installation(prefix: &Path, name: &str) -> Option<PathBuf> {
    let paths = ["bin", "scripts"].map(|directory| prefix.join(directory).join(name));
    paths.into_iter().find(|path| daemon::is_program(path))
}
