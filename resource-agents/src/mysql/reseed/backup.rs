//! Copies a MariaDB server with `mariadb-backup`.
//!
//! The primary runs [`Backup::send`], which streams a backup over a [TLS connection](super::channel). The replica runs
//! [`Backup::receive`] and then [`Backup::prepare`]. That leaves a usable data directory with the file [`POSITION`],
//! from which the next start tells the server after which GTIDs replication continues.

use std::fs;
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use super::channel::{Incoming, Outgoing};
use super::tool::Tool;
use super::workspace::POSITION;
use super::{Explain as _, Reseed, failure};
use crate::declare::Failure;
use crm_scalar::gtid::Position;

/// The file with the binary log's name, offset and GTID position, in newer and in older releases.
const COORDINATES: [&str; 2] = ["mariadb_backup_binlog_info", "xtrabackup_binlog_info"];
/// The server's options that the backup needs too, and does not query.
const HOST_OPTIONS: [&str; 4] =
    ["tmpdir", "open-files-limit", "innodb-use-native-aio", "aria-log-dir-path"];

/// The installed programs.
pub struct Backup<'a> {
    reseed: Reseed<'a>,
    backup: PathBuf,
    unpacker: PathBuf,
}

impl<'a> Backup<'a> {
    /// Finds the programs, or fails if one is not installed.
    pub fn new(reseed: Reseed<'a>) -> Result<Self, Failure> {
        let missing =
            || failure(format!("mariadb-backup is not installed on {}", reseed.context.node()));
        let find = |names| reseed.server.companion(names).ok_or_else(missing);
        Ok(Self {
            reseed,
            backup: find(&["mariadb-backup", "mariabackup"])?,
            unpacker: find(&["mbstream"])?,
        })
    }

    /// On the primary: sends a backup, and closes the stream properly only if that has succeeded.
    pub fn send(&self, stream: &mut Outgoing) -> Result<(), Failure> {
        let Reseed { context, server } = self.reseed;
        let mut command = Tool::command(server, &self.backup)?;

        // Option files may hold the filters, the login and the output format of a backup job. The program asks the
        // running server where its files are.
        command.arg("--no-defaults");
        let options = server.options()?;
        for name in HOST_OPTIONS {
            if let Some(value) = options.value(name)
                && !value.is_empty()
            {
                command.arg(format!("--loose-{name}={value}"));
            }
        }

        command
            .args(["--backup", "--stream=xbstream", "--target-dir=."])
            .current_dir(server.data());
        command.arg(format!("--databases-exclude=lost+found {}", crate::mysql::server::WORKSPACE));
        command.arg(format!("--datadir={}", server.data().display()));
        command.arg(format!("--socket={}", server.socket().display()));
        command.arg(server.option("user", "replication_user"));
        if let Some(password) = context.text("replication_passwd") {
            command.env("MYSQL_PWD", password);
        }

        let mut tool = Tool::spawn(command.stdout(Stdio::piped()))?;
        if let Some(mut output) = tool.child.stdout.take() {
            io::copy(&mut output, stream).explain("cannot send the copy")?;
        }
        tool.finish()?;

        stream.conn.send_close_notify();
        stream.flush().explain("cannot send the copy")
    }

    /// On the replica: unpacks the backup.
    pub fn receive(&self, mut stream: Incoming, copy: &Path) -> Result<(), Failure> {
        self.reseed.on_files(|_| fs::create_dir(copy))?;
        let mut command = Tool::command(self.reseed.server, &self.unpacker)?;
        let mut tool = Tool::spawn(command.args(["-x", "-C"]).arg(copy).stdin(Stdio::piped()))?;

        // The input is closed after the copy, so that the unpacker can end.
        let copied = match tool.child.stdin.take() {
            Some(mut input) => io::copy(&mut stream, &mut input),
            None => Ok(0),
        };

        match copied {
            Ok(_) => tool.finish(),
            Err(error) if error.kind() == ErrorKind::BrokenPipe => {
                // The unpacker has exited, and its own failure has the reason.
                tool.finish()?;
                Err(failure(error))
            }
            Err(error) => {
                Err(failure(format!("the primary has not sent the whole copy: {}", error.kind())))
            }
        }
    }

    /// Makes the backup consistent, and notes where replication continues.
    pub fn prepare(&self, copy: &Path) -> Result<(), Failure> {
        let read = |name: &&str| self.reseed.on_files(|_| fs::read_to_string(copy.join(name))).ok();
        let coordinates = COORDINATES.iter().find_map(read);
        let position = coordinates.as_deref().and_then(position);
        let position = position.ok_or_else(|| failure("the backup has no GTID position"))?;

        let mut command = Tool::command(self.reseed.server, &self.backup)?;
        command.arg(format!("--defaults-file={}", copy.join("backup-my.cnf").display()));
        Tool::spawn(command.args(["--prepare", "--target-dir"]).arg(copy))?.finish()?;

        self.reseed.on_files(|_| fs::write(copy.join(POSITION), position.to_string()))
    }
}

/// The GTID position in a [`COORDINATES`] file, which is its third field.
fn position(coordinates: &str) -> Option<Position> {
    Position::read(coordinates.splitn(3, '\t').nth(2)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_position_is_not_an_empty_one() {
        assert_eq!(position("b.1\t9\t0-1-5,1-2-3\n"), Position::read("0-1-5,1-2-3"));
        assert_eq!(position("b.1\t9\t\n"), Some(Position::default()));
        assert_eq!(position("b.1\t9\n"), None);
    }
}
