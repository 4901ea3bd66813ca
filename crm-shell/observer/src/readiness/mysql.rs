//! Whether MariaDB or MySQL accepts its configuration, and which version it has.

use std::path::Path;
use std::time::Duration;

use crm_api::observation::Outcome;
use crm_lrm::process::Ending;

use super::host::Host;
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
    /// The arguments are those that the resource names.
    pub fn mysql(&mut self, binary: Option<&str>, config: Option<&str>) {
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
        if let Some(server) = server.filter(|_| content.is_whole()) {
            self.syntax(&server, config, &content.lines, parse);
        }
    }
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
