//! Examines this node's database server, and creates or copies a database for the cluster.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use crm_api::task::database::{DatabaseFacts, DatabaseTask, LocalServer, Storage};
use nix::unistd::User;
use resource_agents::mysql::options::Options;
use resource_agents::mysql::places;
use resource_agents::mysql::settings::{self, Setting};
use serde_json::{Value, json};

use super::{data_directory, volume};
use crate::account;
use crate::machine::Result;
use crate::machine::program::{about, find, installed, run};
use crate::mysql_replication::tasks as replica;

/// The names of the server's program, and of MariaDB's installer, in order of preference.
pub const SERVERS: [&str; 2] = ["mariadbd", "mysqld"];
const INSTALLERS: [&str; 2] = ["mariadb-install-db", "mysql_install_db"];
/// The options that a plan depends on, besides the safe settings and those that name a place for data.
const FURTHER_OPTIONS: [&str; 3] = ["socket", "port", "server-id"];

/// Runs a task. Returns the result of a query, or null after a change.
pub fn perform(task: DatabaseTask) -> Result<Value> {
    match task {
        DatabaseTask::Inspect(storage) => return Ok(json!(inspect(&storage)?)),
        DatabaseTask::InspectCopy(path) => return Ok(json!(volume::inspect(&path)?)),
        DatabaseTask::Format(storage) => volume::format(&storage)?,
        DatabaseTask::Initialize(storage) => volume::mounted(&storage, initialize)?,
        DatabaseTask::MoveIn(storage) => volume::mounted(&storage, move_in)?,
        DatabaseTask::CreateMonitorAccount(socket, account) => {
            account::create_for_monitor(&socket, &account)?;
        }
        DatabaseTask::InspectReplica(config, nodes) => {
            return Ok(json!(replica::inspect(&config, &nodes)?));
        }
        DatabaseTask::PrepareReplica(wanted) => replica::prepare(&wanted)?,
    }
    Ok(Value::Null)
}

/// The facts about the installed server program and its user. Those about the local data have their defaults.
fn server_facts() -> Result<DatabaseFacts> {
    let banner = run(installed(SERVERS)?, &["--no-defaults", "--version"])?;
    // The version follows the word "Ver". Without that word, the series is empty.
    let version =
        banner.split_whitespace().skip_while(|word| *word != "Ver").nth(1).unwrap_or_default();
    let user = User::from_name("mysql").ok().flatten().ok_or("there is no user mysql")?;

    Ok(DatabaseFacts {
        is_mariadb: banner.contains("MariaDB"),
        series: Vec::from_iter(version.split('.').take(2)).join("."),
        owner: (user.uid.as_raw(), user.gid.as_raw()),
        ..DatabaseFacts::default()
    })
}

/// Checks that this node can mount the volume and run the server, and examines its local database.
fn inspect(Storage { fstype, directory, config, local, .. }: &Storage) -> Result<DatabaseFacts> {
    let facts = inspect_server(config, local)?;
    find(&format!("mkfs.{fstype}")).ok_or_else(|| format!("mkfs.{fstype} is not installed"))?;
    if !data_directory::names(Path::new(directory))?.is_empty() {
        return Err(format!(
            "{directory} is not empty, and the mount would hide its files; choose another one with directory=PATH"
        ));
    }
    Ok(facts)
}

/// Examines the installed server and its local database. `local` is a data directory, or empty for the configured one.
pub fn inspect_server(config: &str, local: &str) -> Result<DatabaseFacts> {
    let mut facts = server_facts()?;
    fs::metadata(config).map_err(about(config))?;

    let mut server = local_server(config, local)?;
    let data = Path::new(&server.directory);
    facts.local_schemas = data_directory::schemas(data)?;
    if data.join("mysql").is_dir() {
        let files = data_directory::files(data, &Options(server.in_use.clone()))?;

        // InnoDB keeps an .isl file for a table that is stored outside the data directory.
        let link =
            files.iter().find(|file| file.extension().is_some_and(|extension| extension == "isl"));
        server.external_table = link.map(|file| file.display().to_string());

        let sizes =
            files.iter().filter_map(|file| file.metadata().ok()).map(|metadata| metadata.len());
        facts.local_bytes = Some(sizes.sum());
    }
    Ok(DatabaseFacts { server, ..facts })
}

/// Describes the server of the local data directory, running or not.
///
/// `local` is the data directory that the administrator has named, or empty.
fn local_server(config: &str, local: &str) -> Result<LocalServer> {
    let program = SERVERS.into_iter().find_map(find).ok_or("the server is not installed")?;
    let configured = Options::read(&program, config)?;
    let data =
        if local.is_empty() { places::data_directory(&configured) } else { Path::new(local) };

    let running = RunningServer::all()?;
    let own = running.iter().find(|server| is_same_file(&server.data, data));
    let other = if own.is_none() { running.first() } else { None };

    // A running server's command line adds to the configuration file, and may name another file.
    let arguments = match own {
        Some(server) => Options(server.arguments.clone()),
        None => Options(String::new()),
    };
    let config_in_use = arguments.path("defaults-file").unwrap_or(config);
    let in_use = Options::read(&program, config_in_use)?
        .then(&arguments.0)
        .then(&format!("--datadir={}", data.display()));

    Ok(LocalServer {
        configured: relevant_options(&configured),
        defaults: Options::defaults(&program)?.0,
        in_use: relevant_options(&in_use),
        directory: data.display().to_string(),
        is_running: own.is_some(),
        other_directory: other.map(|server| server.data.display().to_string()),
        external_table: None,
    })
}

/// The options that a plan depends on.
fn relevant_options(options: &Options) -> String {
    let names = places::option_names().chain(FURTHER_OPTIONS).map(String::from);
    let names: BTreeSet<String> =
        names.chain(settings::ALL.iter().map(Setting::option_name)).collect();
    options.only(names.iter()).0
}

/// A server process on this machine.
struct RunningServer {
    pid: u32,
    /// A server's working directory is its data directory.
    data: PathBuf,
    arguments: String,
}

impl RunningServer {
    fn all() -> Result<Vec<RunningServer>> {
        let names = data_directory::names(Path::new("/proc"))?;
        Ok(names.iter().filter_map(|name| RunningServer::read(name.parse().ok()?)).collect())
    }

    /// None for another program, and for a server in a container, whose paths mean something else here.
    fn read(pid: u32) -> Option<RunningServer> {
        let process = PathBuf::from(format!("/proc/{pid}"));
        let name = fs::read_to_string(process.join("comm")).ok()?;
        if !SERVERS.contains(&name.trim()) {
            return None;
        }

        let link = process.join("cwd");
        let data = fs::read_link(&link).ok()?;
        if !is_same_file(&data, &link) {
            return None;
        }

        let command_line = fs::read(process.join("cmdline")).ok()?;
        let arguments = Vec::from_iter(
            command_line.split(|byte| *byte == 0).skip(1).map(String::from_utf8_lossy),
        );
        Some(RunningServer { pid, data, arguments: arguments.join(" ") })
    }
}

/// Whether both paths exist, and lead to the same inode.
fn is_same_file(left: &Path, right: &Path) -> bool {
    let Ok(left) = left.metadata() else { return false };
    let Ok(right) = right.metadata() else { return false };
    left.dev() == right.dev() && left.ino() == right.ino()
}

/// Creates an empty database on the mounted volume.
fn initialize(storage: &Storage) -> Result {
    let DatabaseFacts { is_mariadb, owner: (user, group), .. } = server_facts()?;
    let (programs, initialize_options): (_, &[&str]) = if is_mariadb {
        (INSTALLERS, &["--skip-test-db", "--skip-name-resolve"])
    } else {
        (SERVERS, &["--initialize-insecure"])
    };
    let paths = Options(storage.options.clone()).only(places::option_names());

    data_directory::build(storage, |target| {
        std::os::unix::fs::chown(target, Some(user), Some(group)).map_err(about(target))?;

        let config = format!("--defaults-file={}", storage.config);
        let datadir = format!("--datadir={}", target.display());
        let mut arguments = vec![config.as_str()];
        arguments.extend(paths.0.split_whitespace());
        arguments.extend([&datadir, "--user=mysql", "--skip-log-bin"]);
        arguments.extend(initialize_options);
        run(installed(programs)?, &arguments).map(drop)
    })
}

/// Copies the local database, whose server must be stopped, to the mounted volume.
fn move_in(storage: &Storage) -> Result {
    let source = Path::new(&storage.local);
    let running = RunningServer::all()?;
    if let Some(server) = running.iter().find(|server| is_same_file(&server.data, source)) {
        return Err(format!(
            "a server still uses {} (process {}); stop it",
            storage.local, server.pid
        ));
    }

    let options = Options(storage.options.clone());
    data_directory::build(storage, |target| data_directory::copy(source, &options, target))
}
