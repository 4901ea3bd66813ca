//! Whether MariaDB or MySQL accepts its configuration, which version it has, and whether all its files move with it.

use std::path::{Path, PathBuf};
use std::time::Instant;

use crm_api::observation::{Check, Need, Outcome};
use nix::unistd::User;
use resource_agents::mysql::options::Options;
use resource_agents::mysql::settings::{self, Harm, Setting, Settings};
use resource_agents::mysql::{identity, places};

use super::binding::Binding;
use super::command::{self, Exit};
use super::configuration::Content;
use super::host::{Finding, Host, digest};
use super::storage::Storage;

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

const USUAL_USER: &str = "mysql";
/// Where Debian's packages have the plug-ins.
const USUAL_PLUGIN_DIRECTORY: &str = "/usr/lib/mysql/plugin";

/// MariaDB's exit statuses for an unknown option or variable, an unknown suffix, and an invalid value.
const BAD_OPTION: [i32; 4] = [2, 7, 9, 13];

fn is_shared(line: &str) -> bool {
    let name = line.split('=').next().unwrap_or_default().replace('-', "_");
    !OWN_OPTIONS.iter().any(|part| name.contains(part))
}

/// A database server, as its resource names it.
pub struct Database {
    /// The ID of the resource.
    pub id: String,
    pub binary: Option<String>,
    pub config: Option<String>,
    /// The command line of a server that runs on one node at a time.
    pub moving: Option<String>,
    /// systemd starts it as the user mysql, and nothing creates its directories or corrects their owner before that.
    pub is_unprivileged: bool,
    pub binding: Binding,
}

/// What the server does with a path.
#[derive(Clone, Copy)]
enum Use {
    Read,
    Write,
}

/// The two servers differ in how they test a configuration.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Flavor {
    MariaDb,
    MySql,
}

impl Flavor {
    fn of(version: &str) -> Flavor {
        if version.contains("MariaDB") { Flavor::MariaDb } else { Flavor::MySql }
    }

    fn test_options(self) -> &'static [&'static str] {
        match self {
            Flavor::MariaDb => &["--help", "--verbose"],
            Flavor::MySql => &["--validate-config"],
        }
    }
}

impl Host<'_> {
    pub fn mysql(&mut self, database: &Database) {
        let usual = if Path::new("/etc/debian_version").exists() {
            "/etc/mysql/my.cnf"
        } else {
            "/etc/my.cnf"
        };
        let config = database.config.as_deref().unwrap_or(usual);
        let subject = format!("the server with {config}");

        let server = self.mysql_server(database.binary.as_deref());
        let content = self.configuration(Path::new(config), is_shared);
        let Some(server) = server else {
            return self.skip(Need::File, &subject, "the server's program was not found");
        };
        if content.is_partial || content.lines.is_empty() {
            return self.skip(Need::File, &subject, "not all of its configuration could be read");
        }

        let inputs = inputs(&server, &content);
        let Some(flavor) = self.flavor(&server, &subject, &inputs) else { return };

        let subject = format!("the options of {}", database.id);
        let [file, query] = Options::query(config);
        let configured = match command::run(&server, &[&file, &query], &[], self.deadline) {
            Ok(Exit { status: 0, stdout, .. }) => Ok(Options(stdout)),
            Ok(Exit { stderr, .. }) => Err(complaint(&stderr)),
            Err(reason) => Err(reason),
        };

        let plugins = plugin_directory(&server, configured.as_ref().ok());
        self.test_options(&server, flavor, config, &plugins, &inputs);
        match configured {
            Ok(configured) => self.options(database, &server, configured),
            Err(reason) => self.give_up(Need::File, &subject, &reason),
        }
    }

    /// The agent refuses to start while a server with other data has its PID file, such as that of mariadb.service.
    pub fn foreign_mysql(&mut self, pid_file: &Path, data: &Path) {
        if !self.storage.is_local(pid_file) {
            return;
        }
        let Some(pid) = identity::server_in(pid_file) else { return };
        let Ok(directory) = std::fs::read_link(format!("/proc/{pid}/cwd")) else { return };

        // A server at the place of the volume is adopted by the agent, or stopped if the volume hides its directory.
        if identity::is_started_by_agent(pid, pid_file) || !self.storage.is_local(&directory) {
            return;
        }
        if self.storage.is_local(data) && identity::other_directory(pid, data).is_none() {
            return;
        }

        let reason = format!(
            "another database server runs on {}; stop it, and disable its systemd unit",
            directory.display()
        );
        self.add(Need::Resource, &pid_file_subject(pid_file), Outcome::Failed(reason));
    }

    fn mysql_server(&mut self, binary: Option<&str>) -> Option<PathBuf> {
        const SERVERS: [&str; 2] = ["mariadbd", "mysqld"];
        let names = binary.map_or(SERVERS.to_vec(), |name| vec![name]);
        let program = self.program(&names)?;
        if SERVERS.iter().any(|name| program.ends_with(name)) {
            return Some(program);
        }
        // A wrapper such as mysqld_safe would start the server. Only the system's wrapper belongs to the system's server.
        program.starts_with("/usr/bin").then(|| self.program(&SERVERS)).flatten()
    }

    /// Asks for the server's version, which the nodes compare.
    fn flavor(&mut self, server: &Path, subject: &str, inputs: &str) -> Option<Flavor> {
        let known = self.known(subject, inputs).and_then(|outcome| match outcome {
            // It is empty if the versions may differ.
            Outcome::Present(version) if !version.is_empty() => Some(version),
            _ => None,
        });
        match known.map_or_else(|| version(server, self.deadline), Ok) {
            Ok(version) => {
                let flavor = Flavor::of(&version);
                self.remember(Need::File, subject, Outcome::Present(version), inputs);
                Some(flavor)
            }
            Err(reason) => {
                self.give_up(Need::File, subject, &reason);
                None
            }
        }
    }

    /// Has the server test its configuration, unless neither has changed since it last did.
    fn test_options(
        &mut self,
        server: &Path,
        flavor: Flavor,
        config: &str,
        plugins: &Path,
        inputs: &str,
    ) {
        let subject = format!(
            "{} --defaults-file={config} {}",
            server.display(),
            flavor.test_options().join(" ")
        );
        if let Some(outcome) = self.known(&subject, inputs) {
            return self.remember(Need::Test, &subject, outcome, inputs);
        }

        let deadline = self.deadline;
        let test = |options: &[String]| run_test(server, flavor, config, options, deadline);
        let Exit { status, stderr, .. } = match test(&[]) {
            Ok(exit) => exit,
            Err(reason) => return self.give_up(Need::Test, &subject, &reason),
        };
        if status == 0 {
            return self.remember(Need::Test, &subject, Outcome::Present(String::new()), inputs);
        }

        let complaint = complaint(&stderr);
        let reason = format!("the server rejects {config}: {complaint}");
        // The data directory has the list of the plug-ins in use, and of MySQL's components, whose options have a dot.
        let is_of_component = flavor == Flavor::MySql
            && complaint
                .trim_end_matches('.')
                .rsplit(' ')
                .next()
                .is_some_and(|name| name.contains('.') && !name.contains('/'));
        let is_of_plugin =
            is_of_component || test(&loading_all(plugins)).is_ok_and(|exit| exit.status == 0);
        if is_of_plugin || self.storage.unreachable_in(&complaint).is_some() {
            let reason = format!("it cannot pass without the data: {complaint}");
            self.skip(Need::Test, &subject, &reason);
        } else if flavor == Flavor::MySql || BAD_OPTION.contains(&status) {
            self.add(Need::Test, &subject, Outcome::Failed(reason));
        } else {
            self.add(Need::Test, &subject, Outcome::Absent(reason));
        }
    }

    /// The outcome of the last run, if it had the same inputs.
    fn known(&self, subject: &str, inputs: &str) -> Option<Outcome> {
        let mut all = self.previous.iter();
        all.find(|check| check.subject == subject && check.inputs == inputs)
            .map(|check| check.outcome.clone())
    }

    fn remember(&mut self, need: Need, subject: &str, outcome: Outcome, inputs: &str) {
        let check = Check {
            need,
            subject: subject.into(),
            resources: Vec::new(),
            outcome,
            inputs: inputs.into(),
        };
        self.found.push(Finding::Result(check));
    }

    /// Checks what follows from the options in the configuration.
    fn options(&mut self, database: &Database, server: &Path, configured: Options) {
        let Database { id, moving, .. } = database;
        if let Some(reason) = database.binding.obstacle(&configured) {
            self.add(
                Need::File,
                &format!("the listening address of {id}"),
                Outcome::Failed(reason),
            );
        }

        let options = configured.then(moving.as_deref().unwrap_or_default());

        if let Some(outcome) = moving.as_ref().and_then(|_| data_files(&options, self.storage)) {
            self.add(Need::DataFiles, &format!("the file layout of {id}"), outcome);
            self.flushing(id, server, &options);
        }
        for file in startup_files(&options) {
            self.path(file);
            self.access(USUAL_USER, Use::Read, file);
        }
        for directory in options.path("tmpdir").into_iter().flat_map(|list| list.split(':')) {
            self.path(Path::new(directory));
            self.access(USUAL_USER, Use::Write, Path::new(directory));
        }
        for library in plugin_libraries(server, &options) {
            self.path(&library);
            self.access(USUAL_USER, Use::Read, &library);
        }
        if database.is_unprivileged {
            let mut directories = outer_directories(&options);
            directories.push(places::data_directory(&options).into());
            for directory in &directories {
                self.path(directory);
            }

            // A restore may have left the files to another owner than their directory.
            directories.push(places::data_directory(&options).join("mysql"));
            directories.extend(temporary_directories(&options));
            directories.iter().for_each(|directory| self.access(USUAL_USER, Use::Write, directory));
        }
    }

    /// Reports a server that would not flush every commit, although no option asks for that.
    fn flushing(&mut self, id: &str, server: &Path, options: &Options) {
        let subject = format!("the binary log of {id}");
        let stated = options.only(settings::ALL.iter().map(Setting::option_name));
        let inputs = format!("{} {}", stated.0, installation_time(server));
        if let Some(outcome) = self.known(&subject, &inputs) {
            return self.remember(Need::File, &subject, outcome, &inputs);
        }

        let settings = match command::run(server, &Options::HELP, &[], self.deadline) {
            Ok(Exit { status: 0, stdout, .. }) => {
                Settings::of(&Options::defaults_in(&stdout).then(&stated.0))
            }
            Ok(Exit { stderr, .. }) => {
                return self.give_up(Need::File, &subject, &complaint(&stderr));
            }
            Err(reason) => return self.give_up(Need::File, &subject, &reason),
        };
        let outcome = match settings.unsafe_value(Harm::LostCommits) {
            Some(found) if stated.value(&found.setting.option_name()).is_none() => Outcome::Failed(
                format!("by default the server has {found}; set it to 1, and restart it"),
            ),
            _ => Outcome::Present(String::new()),
        };
        self.remember(Need::File, &subject, outcome, &inputs);
    }

    /// The server may have further groups or another user, so a refusal counts only if another node has none.
    fn access(&mut self, user: &str, purpose: Use, path: &Path) {
        // A user or a path that is missing or out of reach has a check of its own.
        let Ok(Some(User { uid, gid, .. })) = User::from_name(user) else { return };
        if self.storage.obstacle(path).is_some() || !path.exists() {
            return;
        }

        let (test, verb) = match purpose {
            Use::Read => ("-r", "read"),
            Use::Write => ("-w", "write to"),
        };
        let subject = format!("the access of {user} to {}", path.display());
        match command::permits(&uid.to_string(), &gid.to_string(), test, path, self.deadline) {
            Ok(is_permitted) => {
                let reason = format!("the user {user} may not {verb} {}", path.display());
                self.expect(Need::Resource, &subject, is_permitted, reason);
            }
            Err(reason) => self.skip(Need::Resource, &subject, &reason),
        }
    }
}

pub fn pid_file_subject(pid_file: &Path) -> String {
    format!("the PID file {}", pid_file.display())
}

/// A digest of the server's program and its configuration.
fn inputs(server: &Path, content: &Content) -> String {
    digest(content.lines.iter().chain([&installation_time(server)]))
}

fn installation_time(server: &Path) -> String {
    format!("{:?}", server.metadata().and_then(|file| file.modified()).ok())
}

fn version(server: &Path, deadline: Instant) -> Result<String, String> {
    let exit = command::run(server, &["--no-defaults", "--version"], &[], deadline)?;
    let number = exit.stdout.split_whitespace().skip_while(|word| *word != "Ver").nth(1);
    match number.filter(|_| exit.status == 0) {
        Some(number) => Ok(format!("version {number}")),
        None => Err(format!(
            "{} does not report its version: {}",
            server.display(),
            complaint(&exit.stderr)
        )),
    }
}

/// The keys and scripts that the server reads when it starts. A relative name is in its data directory.
fn startup_files(options: &Options) -> impl Iterator<Item = &Path> {
    let names = ["file-key-management-filename", "ssl-cert", "ssl-key", "ssl-ca", "init-file"];
    let files = names.into_iter().filter_map(|name| options.path(name));
    files.map(Path::new).filter(|file| file.is_absolute())
}

/// InnoDB does not start unless it can create files there.
fn temporary_directories(options: &Options) -> impl Iterator<Item = PathBuf> {
    options.path("tmpdir").unwrap_or("/tmp").split(':').map(PathBuf::from)
}

/// The directory that the options name, or else that of the server's installation.
fn plugin_directory(server: &Path, options: Option<&Options>) -> PathBuf {
    let configured = options.and_then(|options| options.path("plugin-dir")).map(PathBuf::from);
    let bundled = server.ancestors().nth(2).map(|prefix| prefix.join("lib/plugin"));
    configured.or(bundled.filter(|path| path.is_dir())).unwrap_or(USUAL_PLUGIN_DIRECTORY.into())
}

/// The options that load every installed plug-in.
fn loading_all(directory: &Path) -> Vec<String> {
    let files = directory.read_dir().into_iter().flatten().flatten();
    let names = files.filter_map(|file| file.file_name().into_string().ok());
    names
        .filter(|name| name.ends_with(".so"))
        .map(|name| format!("--plugin-load-add={name}"))
        .collect()
}

/// The libraries that the server loads when it starts. The options have lists of `LIBRARY` or `PLUGIN=LIBRARY`.
fn plugin_libraries(server: &Path, options: &Options) -> Vec<PathBuf> {
    let directory = plugin_directory(server, Some(options));
    let lists = options.values("plugin-load-add").chain(options.value("plugin-load"));

    let entries = lists.flat_map(|list| list.split(';')).filter(|entry| !entry.is_empty());
    let libraries = entries.filter_map(|entry| entry.rsplit('=').next());
    libraries.map(|library| directory.join(library).with_extension("so")).collect()
}

/// The directories for logs and tables outside the data directory.
fn outer_directories(options: &Options) -> Vec<PathBuf> {
    let data = places::data_directory(options);
    let mut outer = places::all(options);
    // The server creates some of the auxiliary ones by itself.
    outer.retain(|place| place.content != places::Content::Auxiliary);
    outer.retain(|place| !place.directory.starts_with(data));
    outer.into_iter().map(|place| place.directory).collect()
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

/// Even for a test the server opens files, so it gets an empty data directory and no logs.
fn run_test(
    server: &Path,
    flavor: Flavor,
    config: &str,
    further_options: &[String],
    deadline: Instant,
) -> Result<Exit, String> {
    // A test that fails is repeated in every run, and must not write to a disk.
    let directory = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
    let directory =
        directory.map_err(|error| format!("no temporary directory can be created: {error}"))?;
    let empty = directory.path().display();

    let places = [
        format!("--defaults-file={config}"),
        format!("--datadir={empty}"),
        format!("--log-bin-index={empty}/index"),
        format!("--loose-aria-log-dir-path={empty}"),
    ];
    let mut arguments = Vec::from_iter(places.iter().chain(further_options).map(String::as_str));
    arguments.extend(["--skip-log-bin", "--skip-log-error"]);
    arguments.extend(flavor.test_options());

    let exit = command::run(server, &arguments, &[], deadline)?;
    Ok(Exit { stderr: exit.stderr.replace(&empty.to_string(), "DATADIR"), ..exit })
}

/// The first error, without its time and without the value of an option, which may be a password.
fn complaint(log: &str) -> String {
    let errors = log.lines().filter_map(|line| Some(line.split_once("[ERROR]")?.1));
    let texts = errors.map(command::without_tags).filter(|text| *text != "Aborting");
    let first = texts.chain(log.lines().filter(|line| !line.contains('['))).next();

    let text = first.unwrap_or("it gives no reason").trim();
    command::shortened(
        &text.split_once('=').map_or(text.into(), |(name, _)| name.replace('\'', "")),
    )
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn every_library_that_is_loaded_is_needed() {
        let options =
            "--plugin_dir=/p --plugin_load_add=audit --plugin-load-add=a=one.so;two --port=1";
        let libraries = plugin_libraries(Path::new("/sbin/mariadbd"), &Options(options.into()));

        assert_eq!(libraries, ["/p/one.so", "/p/two.so", "/p/audit.so"].map(PathBuf::from));
    }

    #[test]
    fn a_server_that_does_not_report_its_version_is_no_all_clear() {
        let storage = Storage::default();
        let mut host = Host::new(&storage, &[]);

        assert!(host.flavor(Path::new("/bin/false"), "the server", "").is_none());
        assert!(matches!(&host.found[..], [Finding::CouldNotTell(check)] if !check.is_expected));
    }

    #[test]
    fn a_server_with_other_data_in_the_pid_file_prevents_a_start() {
        let temporary = tempfile::tempdir().unwrap();
        let local = temporary.path().canonicalize().unwrap();
        let pid_file = local.join("pid");
        let volume = PathBuf::from("/volume");

        let fails = |managed: &Path, data: &Path| {
            let storage = Storage::new(&[], vec![managed.into()], Vec::new());
            let mut host = Host::new(&storage, &[]);
            host.foreign_mysql(&pid_file, data);
            !host.found.is_empty()
        };
        assert!(!fails(&volume, &volume));

        let used = local.join("data");
        std::fs::create_dir(&used).unwrap();
        let mut command = Command::new("sh");
        command.args(["-c", "echo; read line", "mariadbd"]).current_dir(&used);
        let mut server = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        server.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        std::fs::write(&pid_file, server.id().to_string()).unwrap();

        assert!(fails(&volume, &volume));
        assert!(fails(&volume, &local));
        assert!(!fails(&volume, &used), "the agent adopts it");
        assert!(!fails(&used, &used), "the agent stops it after the mount");

        server.wait().unwrap();
        assert!(!fails(&volume, &volume));
    }

    #[test]
    fn a_certificate_outside_the_data_directory_is_needed() {
        let options = Options("--ssl_cert=/etc/mysql/cert.pem --ssl-key=key.pem".into());
        assert_eq!(Vec::from_iter(startup_files(&options)), [Path::new("/etc/mysql/cert.pem")]);
    }

    #[test]
    fn all_files_of_a_database_on_a_volume_must_move_with_it() {
        let storage = Storage::new(&[], vec!["/volume".into(), "/second".into()], Vec::new());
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

    #[test]
    fn the_directory_of_a_binary_log_outside_the_data_directory_is_needed() {
        let outer = |text: &str| outer_directories(&Options(text.into()));
        assert_eq!(outer("--datadir=/data --log_bin=/logs/bin"), [Path::new("/logs")]);
        assert!(outer("--datadir=/data --log_bin=bin --rocksdb_datadir=/rocks").is_empty());
        assert!(outer("--log_bin=/logs/bin --skip-log-bin").is_empty());
    }

    #[test]
    fn a_directory_that_the_user_may_not_write_to_is_no_all_clear() {
        let passes = |directory: &str| {
            let storage = Storage::default();
            let mut host = Host::new(&storage, &[]);
            host.access("nobody", Use::Write, Path::new(directory));
            match &host.found[..] {
                [Finding::Result(check)] => Some(matches!(check.outcome, Outcome::Present(_))),
                _ => None,
            }
        };

        // Only root can take on another user's rights. For anybody else the check could not tell.
        assert_ne!(passes("/etc"), Some(true));
        assert_ne!(passes("/tmp"), Some(false));
    }

    #[test]
    fn a_server_without_tmpdir_writes_to_tmp() {
        let found = |text: &str| Vec::from_iter(temporary_directories(&Options(text.into())));
        assert_eq!(found(""), [Path::new("/tmp")]);
        assert_eq!(found("--tmpdir=/a:/b"), ["/a", "/b"].map(Path::new));
    }
}
