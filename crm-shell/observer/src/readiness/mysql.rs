//! Whether MariaDB or MySQL accepts its configuration, which version it has, and whether all its files move with it.

use std::path::Path;
use std::time::Duration;

use crm_api::observation::{Need, Outcome};
use crm_lrm::process::Ending;
use resource_agents::mysql::options::Options;
use resource_agents::mysql::places;

use super::host::Host;
use super::storage::Storage;
use crate::program;

const TIMEOUT: Duration = Duration::from_secs(8);
/// Parts of the names of options that differ between the members of a replication, or are secret.
const OWN_OPTIONS: [&str; 10] = [
    "server_id",
    "bind_address",
    "report_",
    "relay_log",
    "log_bin",
    "log_basename",
    "domain_id",
    "increment_offset",
    "wsrep_node",
    "passw",
];

/// The exit statuses for an unknown option or variable, an unknown suffix, and an invalid value.
const BAD_OPTION: [i32; 4] = [2, 7, 9, 13];
/// Parts of the names of options that are unknown without the data directory, in which their plug-in may be registered.
const PLUGIN_OPTIONS: [&str; 16] = [
    "audit",
    "semi_sync",
    "password",
    "rocksdb",
    "spider",
    "mroonga",
    "tokudb",
    "s3_",
    "connect_",
    "connection_control",
    "group_replication",
    "clone_",
    "query_response",
    "sql_error_log",
    "pam_",
    "gssapi",
];

fn is_shared(line: &str) -> bool {
    let name = line.split('=').next().unwrap_or_default().replace('-', "_");
    !OWN_OPTIONS.iter().any(|part| name.contains(part))
}

impl Host<'_> {
    /// The arguments are those that the resource names. `moving` has the ID and the command line of a server that
    /// runs on one node at a time.
    pub fn mysql(
        &mut self,
        binary: Option<&str>,
        config: Option<&str>,
        moving: Option<(&str, &str)>,
    ) {
        let mut server =
            self.program(&binary.map_or(vec!["mariadbd", "mysqld"], |name| vec![name]));
        // A wrapper such as mysqld_safe would start the server.
        if server.as_ref().is_some_and(|it| !it.ends_with("mariadbd") && !it.ends_with("mysqld")) {
            server = server
                .filter(|it| it.starts_with("/usr/bin"))
                .and_then(|_| self.program(&["mariadbd", "mysqld"]));
        }
        let usual = if Path::new("/etc/debian_version").exists() {
            "/etc/mysql/my.cnf"
        } else {
            "/etc/my.cnf"
        };
        let config = config.unwrap_or(usual);
        let content = self.configuration(Path::new(config), is_shared);
        let Some(server) = server else { return };
        if content.is_whole() {
            self.syntax(&server, config, &content.lines, parse);
        }

        let configured = content.is_whole().then(|| read_options(&server, config)).flatten();
        let Some(configured) = configured else { return };
        let options = configured.then(moving.map_or("", |(_, arguments)| arguments));

        if let Some((id, _)) = moving
            && let Some(outcome) = data_files(&options, &self.storage)
        {
            self.add(Need::DataFiles, &format!("the file layout of {id}"), outcome);

            if has_default_log_flushing(&options) && is_mariadb(&server) {
                let reason = "MariaDB has a binary log without sync_binlog=1, so a power loss can roll back acknowledged rows";
                self.add(
                    Need::File,
                    &format!("the binary log of {id}"),
                    Outcome::Failed(reason.into()),
                );
            }
        }
        for file in startup_files(&options) {
            self.path(file);
        }
    }
}

/// The keys and scripts that the server reads when it starts. A relative name is in its data directory.
fn startup_files(options: &Options) -> impl Iterator<Item = &Path> {
    let names = ["file-key-management-filename", "ssl-cert", "ssl-key", "ssl-ca", "init-file"];
    let files = names.into_iter().filter_map(|name| options.path(name));
    files.map(Path::new).filter(|file| file.is_absolute())
}

/// Whether a binary log is enabled, and nobody has chosen when it is flushed. MariaDB then never does that.
fn has_default_log_flushing(options: &Options) -> bool {
    let is_enabled = options.value("log-bin").is_some() && !options.is_negated("log-bin");
    is_enabled && options.value("sync-binlog").is_none()
}

fn is_mariadb(server: &Path) -> bool {
    program::run(server, &["--no-defaults", "--version"], "", TIMEOUT)
        .is_ok_and(|finished| String::from_utf8_lossy(&finished.stdout).contains("MariaDB"))
}

fn read_options(server: &Path, config: &str) -> Option<Options> {
    let [file, query] = Options::query(config);
    let finished = program::run(server, &[&file, &query], "", TIMEOUT).ok()?;
    matches!(finished.ending, Ending::Exited(0))
        .then(|| Options(String::from_utf8_lossy(&finished.stdout).into_owned()))
}

/// None if the cluster mounts none of the server's files.
fn data_files(options: &Options, storage: &Storage) -> Option<Outcome> {
    let (moving, staying): (Vec<_>, Vec<_>) =
        places::all(options).into_iter().partition(|place| storage.is_managed(&place.directory));
    if moving.is_empty() && !storage.is_managed(places::data_directory(options)) {
        return None;
    }
    if staying.is_empty() {
        return Some(Outcome::Present(places::summary(options)));
    }

    let settings = Vec::from_iter(staying.iter().map(ToString::to_string)).join(", ");
    Some(Outcome::Failed(format!("a recovery needs files outside the volume ({settings})")))
}

/// Even for its help the server opens files, so it gets an empty data directory and no logs.
fn parse(server: &Path, config: &str) -> Option<Outcome> {
    let directory = tempfile::tempdir().ok()?;
    let empty = directory.path().display();
    let [file, data, index, aria] = [
        format!("--defaults-file={config}"),
        format!("--datadir={empty}"),
        format!("--log-bin-index={empty}/index"),
        format!("--loose-aria-log-dir-path={empty}"),
    ];
    let arguments =
        [&*file, &data, &index, &aria, "--skip-log-bin", "--skip-log-error", "--help", "--verbose"];
    let finished = program::run(server, &arguments, "", TIMEOUT).ok()?;
    let [help, log] = [&finished.stdout, &finished.stderr].map(|it| String::from_utf8_lossy(it));
    match finished.ending {
        Ending::Exited(0) => Some(Outcome::Present(format!(
            "version {}",
            help.split_whitespace().skip_while(|it| *it != "Ver").nth(1)?
        ))),
        Ending::Exited(status) => {
            let complaint = complaint(&log);
            let is_certain = BAD_OPTION.contains(&status)
                && !PLUGIN_OPTIONS.iter().any(|part| complaint.replace('-', "_").contains(part));
            let reason = format!("the server rejects {config}: {complaint}");
            Some(if is_certain { Outcome::Missing(reason) } else { Outcome::Absent(reason) })
        }
        _ => None,
    }
}

/// The first error, without its time and without the value of an option.
fn complaint(log: &str) -> String {
    let error = log
        .lines()
        .find_map(|line| Some(line.split_once("[ERROR]")?.1))
        .or(log.lines().find(|it| !it.contains('[')));
    match error.unwrap_or("it gives no reason").trim() {
        text if text.contains('=') => text.split('=').next().unwrap_or_default().replace('\'', ""),
        text => text.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_outside_the_data_directory_is_needed() {
        let options = Options("--ssl_cert=/etc/mysql/cert.pem --ssl-key=key.pem".into());
        assert_eq!(Vec::from_iter(startup_files(&options)), [Path::new("/etc/mysql/cert.pem")]);
    }

    #[test]
    fn only_a_binary_log_without_sync_binlog_has_the_default_flushing() {
        let all =
            ["--log_bin", "", "--log-bin=bin --skip-log-bin", "--log_bin=bin --sync_binlog=0"];
        let found = all.map(|text| has_default_log_flushing(&Options(text.into())));
        assert_eq!(found, [true, false, false, false]);
    }

    #[test]
    fn all_files_of_a_database_on_a_volume_must_move_with_it() {
        let storage = Storage::new("", ["/volume", "/second"].into_iter());
        let judge = |text: &str| data_files(&Options(text.into()), &storage);

        assert_eq!(judge("--datadir=/local --log_bin=/logs/bin"), None);
        assert_eq!(
            judge("--datadir=/volume/data --log_bin=/second/bin"),
            Some(Outcome::Present("log_bin=/second/bin".into()))
        );
        for setting in ["log_bin=/logs/bin", "innodb_data_home_dir=../../local"] {
            let reason = format!("a recovery needs files outside the volume ({setting})");
            assert_eq!(
                judge(&format!("--datadir=/volume/data --{setting}")),
                Some(Outcome::Failed(reason))
            );
        }
    }
}
