//! Prepares the files and settings that a server needs before it is launched.
//!
//! A replicated server starts as a replica, so its event scheduler is *held back*: it is turned off until a promotion.
//! Two *notes*, run-time files for later actions, record that the scheduler should run then (`scheduler`), and that the
//! server has not taken a role since its start (`restarted`).

use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::Path;
use std::process::Stdio;

use nix::unistd::{Gid, Uid, chown};

use super::Server;
use crate::declare::{Code, Failure};
use crate::mysql::options::Options;
use crate::mysql::{persisted, scheduler};

/// The permissions of the error log, which other users must not read.
const LOG_MODE: u32 = 0o640;
/// The directory that Debian reserves for the server's socket and PID file.
const RUN_DIRECTORY: &str = "/run/mysqld";

impl Server<'_> {
    /// Creates the directories and the log that the server does not create itself, and the database if that is enabled.
    pub(super) fn prepare_files(&self) -> Result<(), Failure> {
        let (uid, gid) = self.validate()?;

        for file in [&self.pid_file, &self.socket, self.error_log()] {
            if let Some(directory) = missing_parent(file) {
                fs::create_dir_all(directory).map_err(|error| file_failure(directory, &error))?;
                set_owner(directory, uid, gid)?;
            }
        }
        // The distribution's unit does the same at each start.
        if self.socket.parent().is_some_and(is_own_run_directory) {
            let directory = Path::new(RUN_DIRECTORY);
            set_owner(directory, uid, gid)?;
            let open_to_clients = fs::Permissions::from_mode(0o755);
            fs::set_permissions(directory, open_to_clients)
                .map_err(|error| file_failure(directory, &error))?;
        }
        create_log(self.error_log(), uid, gid)?;

        let has_database = self.data.join("mysql").is_dir();
        if has_database {
            return Ok(());
        }
        if !self.context.is_true("enable_creation") {
            let reason = format!(
                "{} has no database: is the right file system mounted? (enable_creation=true creates one)",
                self.data.display()
            );
            return Err(Failure::new(Code::Args, reason));
        }
        self.create_database()
    }

    /// Initializes an empty data directory. MySQL does that itself; MariaDB has a script.
    fn create_database(&self) -> Result<(), Failure> {
        let server = self.unwrapped()?;
        let initializes_itself = can_initialize(&server);

        let mut command = match self.companion(&["mariadb-install-db", "mysql_install_db"]) {
            Some(script) if !initializes_itself => self.command(&script),
            _ => {
                let mut command = self.command(&server);
                command.arg("--initialize-insecure");
                command
            }
        };

        let output = self.launch.output(command.stderr(Stdio::piped()))?;
        if output.status.success() {
            return Ok(());
        }
        let reason = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        Err(Failure::new(Code::Error, format!("initializing the data directory failed: {reason}")))
    }

    /// Prepares the start of a replicated server, whose event scheduler must not run before a promotion. Returns the
    /// option that holds the scheduler back, if one is needed. No other option may override it.
    pub(super) fn prepare_replicated(&self) -> Result<Option<&'static str>, Failure> {
        self.note("restarted").write("")?;

        let persisted_scheduler = self.reset_persisted_variables()?;
        let options_start_scheduler = self.options_start_scheduler()?;
        let is_scheduler_wanted = persisted_scheduler.unwrap_or(options_start_scheduler);
        if is_scheduler_wanted {
            self.note("scheduler").write("")?;
        }

        // The option must not replace `DISABLED`, which forbids the scheduler altogether.
        Ok(options_start_scheduler.then_some(scheduler::HELD_BACK))
    }

    /// Whether the administrator's options, or the server's default, start the event scheduler.
    fn options_start_scheduler(&self) -> Result<bool, Failure> {
        // An administrator's wrapper may start the server although it cannot print the options.
        let options =
            self.options().unwrap_or_else(|_| Options(self.additional_parameters().into()));

        match scheduler::in_options(options.0.split_whitespace()) {
            Some(is_on) => Ok(is_on),
            None => Ok(scheduler::is_on_by_default(&self.version()?)),
        }
    }

    /// Removes the persisted variables that would override the options of a replicated server. Returns whether they
    /// turned the event scheduler on or off, or `None` if they did not set it.
    fn reset_persisted_variables(&self) -> Result<Option<bool>, Failure> {
        let conflicts = persisted::reset_conflicts(&self.data)?;

        let removed = conflicts.removed.join(", ");
        if !removed.is_empty() {
            let text =
                format!("removed {removed} from mysqld-auto.cnf: the cluster sets these variables");
            crate::warn(&text);
            if let Ok(mut log) = fs::File::options().append(true).open(self.error_log()) {
                let _ = writeln!(log, "[Warning] ocf:crm:mysql {text}");
            }
        }
        Ok(conflicts.scheduler)
    }
}

/// Whether a server program has the option to initialize a data directory.
fn can_initialize(server: &Path) -> bool {
    let help = Options::ask(server, &["--no-defaults", "--verbose", "--help"]);
    help.is_ok_and(|help| help.contains("--initialize-insecure"))
}

/// Creates the error log if it is missing, and sets its owner and permissions.
fn create_log(log: &Path, uid: Uid, gid: Gid) -> Result<(), Failure> {
    let opened = fs::OpenOptions::new().create(true).append(true).open(log);
    opened.map_err(|error| file_failure(log, &error))?;

    set_owner(log, uid, gid)?;
    let permissions = fs::Permissions::from_mode(LOG_MODE);
    fs::set_permissions(log, permissions).map_err(|error| file_failure(log, &error))
}

/// Whether a directory is [`RUN_DIRECTORY`], and has fallen to root. One of another user may serve another server.
fn is_own_run_directory(directory: &Path) -> bool {
    let is_usual = directory.canonicalize().is_ok_and(|path| path == Path::new(RUN_DIRECTORY));
    is_usual && directory.metadata().is_ok_and(|metadata| metadata.uid() == 0)
}

/// The directory of a file, if that directory does not exist.
fn missing_parent(file: &Path) -> Option<&Path> {
    file.parent().filter(|directory| !directory.exists())
}

fn set_owner(path: &Path, uid: Uid, gid: Gid) -> Result<(), Failure> {
    chown(path, Some(uid), Some(gid)).map_err(|errno| file_failure(path, &errno.into()))
}

fn file_failure(path: &Path, error: &io::Error) -> Failure {
    Failure::new(Code::Permission, format!("{}: {error}", path.display()))
}
