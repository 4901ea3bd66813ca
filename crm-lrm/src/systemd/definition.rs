//! What systemd has made of the files of a unit.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::bus::{Bus, Properties, Reply};
use super::files::{mount_point, unit_type};

/// The settings that make systemd create a directory when the unit starts, and where it does that.
const CREATED: [(&str, &str); 5] = [
    ("RuntimeDirectory", "/run"),
    ("StateDirectory", "/var/lib"),
    ("CacheDirectory", "/var/cache"),
    ("LogsDirectory", "/var/log"),
    ("ConfigurationDirectory", "/etc"),
];

/// A unit's definition, as far as a start depends on it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnitDefinition {
    /// Its primary name, which its aliases share.
    pub id: String,
    /// Whether systemd would accept a start.
    pub load: Load,
    /// The unit file and its drop-ins.
    pub files: Vec<PathBuf>,
    /// The mount points of the mount units that it starts.
    pub mounts: Vec<PathBuf>,
    /// The units that it requires, directly or not, and that have no file or are masked. systemd then refuses its start.
    pub missing_requirements: Vec<String>,
    /// If it runs no process of its own: the services that it starts as its parts, and whose end neither stops it nor
    /// is repaired by systemd.
    pub unwatched_parts: Vec<String>,
    /// If it runs no process of its own: the daemons that only it starts, and that its stop leaves running.
    pub loose_parts: Vec<String>,
    /// What it runs; none for a unit that is no service.
    pub service: Option<ServiceDefinition>,
}

/// The result of loading a unit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Load {
    /// It can be started and stopped.
    Usable,
    /// It has no file.
    NotFound,
    /// It is masked, or has `RefuseManualStart=yes` or `RefuseManualStop=yes`.
    RefusesJobs,
    /// systemd rejects its file, for this reason.
    Invalid(String),
}

/// What a service unit runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceDefinition {
    /// The executable of `ExecStart=`.
    pub program: String,
    /// Its arguments, without the name of the program. Variables are not expanded.
    pub arguments: Vec<String>,
    /// The executables of `ExecStartPre=` whose failure ends the start.
    pub preparations: Vec<String>,
    /// `User=`.
    pub user: Option<String>,
    /// `Group=`.
    pub group: Option<String>,
    /// `SupplementaryGroups=`.
    pub supplementary_groups: Vec<String>,
    /// systemd allocates the user and the group at each start.
    pub has_dynamic_user: bool,
    /// `WorkingDirectory=`, if it must exist before the start.
    pub working_directory: Option<PathBuf>,
    /// `Environment=`, as `NAME=value`.
    pub environment: Vec<String>,
    /// Each `EnvironmentFile=`, and whether it is optional.
    pub environment_files: Vec<(String, bool)>,
    /// The paths without which a condition, an assertion or a setting such as `ReadWritePaths=` prevents its start.
    pub expected_paths: Vec<PathBuf>,
    /// The paths whose existence prevents its start, by a negated condition or assertion.
    pub forbidden_paths: Vec<PathBuf>,
    /// It has a root directory or mounts of its own, so its paths need not be those of the host.
    pub has_own_files: bool,
    /// systemd knows no main process, and keeps it active without any. That is so for most generated from init scripts.
    pub outlives_daemon: bool,
}

/// A command of a service: its executable, its arguments, whether its failure is ignored, and its last run.
type Exec = (String, Vec<String>, bool, u64, u64, u64, u64, u32, i32, i32);
/// An entry of `BindPaths=`: source, destination, whether it is optional, and flags.
type Bind = (String, String, bool, u64);

/// A condition or an assertion: its name, whether it is one of several alternatives, whether it is negated, its
/// argument, and its last result.
type Condition = (String, bool, bool, String, i32);

pub(super) async fn read(bus: &Bus, unit: &str) -> Reply<UnitDefinition> {
    let status = bus.status(unit).await?;
    let mut properties = bus.properties(&status.path).await?;

    let load = load(&mut properties)?;
    let mut files: Vec<String> = properties.take("DropInPaths")?;
    files.extend(properties.text("FragmentPath")?);

    let required: Vec<String> = properties.take("Requires")?;
    let bound: Vec<String> = properties.take("BindsTo")?;
    let wanted: Vec<String> = properties.take("Wants")?;
    let started = required.iter().chain(&bound).chain(&wanted);
    let mounts = started.filter_map(|unit| mount_point(unit)).collect();

    let has_commands = load == Load::Usable && is_service(unit);
    let service = if has_commands { service(&mut properties)? } else { None };

    let mut unwatched_parts = Vec::new();
    let mut loose_parts = Vec::new();
    if runs_no_process(unit, service.as_ref()) {
        let started = [&required[..], &bound, &wanted].concat();
        loose_parts = left_running(bus, &status.id, &started).await?;

        let mut parts: Vec<String> = properties.take("ConsistsOf")?;
        parts.retain(|part| required.contains(part) || wanted.contains(part));
        // The end of a unit that it is bound to stops it.
        parts.retain(|part| !bound.contains(part));

        for part in parts {
            if stays_down_after_a_crash(bus, &part).await? {
                unwatched_parts.push(part);
            }
        }
        unwatched_parts.sort();
    }

    let required = [required, bound].concat();
    let missing_requirements = missing_requirements(bus, &required).await?;

    let files = files.into_iter().map(PathBuf::from).collect();
    Ok(UnitDefinition {
        id: status.id,
        load,
        files,
        mounts,
        missing_requirements,
        unwatched_parts,
        loose_parts,
        service,
    })
}

/// Whether a name is that of a service, and not of a template.
fn is_service(unit: &str) -> bool {
    unit_type(unit) == "service" && !unit.contains("@.")
}

/// The daemons among those `started` by a unit that keep running after its stop, although nothing else needs them.
async fn left_running(bus: &Bus, unit: &str, started: &[String]) -> Reply<Vec<String>> {
    let mut stopped = bus.related(&[unit], &["ConsistsOf", "BoundBy", "RequiredBy"]).await?;
    // systemd has this setting since version 249.
    let path = bus.status(unit).await?.path;
    stopped.extend(bus.neighbors(&path, &["PropagatesStopTo"]).await.unwrap_or_default());

    let mut left = BTreeSet::new();
    for part in started.iter().filter(|part| is_service(part) && !stopped.contains(part)) {
        let status = bus.status(part).await?;
        let kind: String = bus.property(&status.path, "Service", "Type").await?;
        let stops_itself: bool = bus.property(&status.path, "Unit", "StopWhenUnneeded").await?;

        let users = bus.neighbors(&status.path, &["WantedBy", "RequiredBy", "TriggeredBy"]).await?;
        let is_shared = users.iter().any(|user| user != unit && !started.contains(user));
        if status.has_file && kind != "oneshot" && !stops_itself && !is_shared {
            left.insert(part.clone());
        }
    }
    Ok(Vec::from_iter(left))
}

/// Those of the `required` units, and of what they require in turn, that systemd cannot start.
async fn missing_requirements(bus: &Bus, required: &[String]) -> Reply<Vec<String>> {
    let direct = Vec::from_iter(required.iter().map(String::as_str));
    let indirect = bus.related(&direct, &["Requires", "BindsTo"]).await?;

    let mut missing = Vec::new();
    for unit in required.iter().chain(&indirect) {
        // The unit of a mount or a device needs no file, and may appear when another resource starts.
        let needs_file = matches!(unit_type(unit), "service" | "socket" | "target");
        if !needs_file || unit.contains("@.") {
            continue;
        }

        let path = bus.status(unit).await?.path;
        let state: String = bus.property(&path, "Unit", "LoadState").await?;
        if matches!(state.as_str(), "not-found" | "masked") {
            missing.push(unit.clone());
        }
    }
    Ok(missing)
}

/// Whether a unit only groups others, as a target and Debian's postgresql.service do.
fn runs_no_process(unit: &str, service: Option<&ServiceDefinition>) -> bool {
    match service {
        Some(service) => matches!(service.program.as_str(), "/bin/true" | "/usr/bin/true" | "true"),
        None => unit_type(unit) == "target",
    }
}

/// Whether a unit is a daemon that systemd does not restart.
async fn stays_down_after_a_crash(bus: &Bus, unit: &str) -> Reply<bool> {
    if !is_service(unit) {
        return Ok(false);
    }

    let path = bus.status(unit).await?.path;
    let kind: String = bus.property(&path, "Service", "Type").await?;
    let restart: String = bus.property(&path, "Service", "Restart").await?;
    Ok(kind != "oneshot" && restart == "no")
}

fn load(properties: &mut Properties) -> Reply<Load> {
    let refuses_start: bool = properties.take("RefuseManualStart")?;
    let refuses_stop: bool = properties.take("RefuseManualStop")?;

    Ok(match properties.take::<String>("LoadState")?.as_str() {
        "not-found" => Load::NotFound,
        "masked" => Load::RefusesJobs,
        "loaded" if refuses_start || refuses_stop => Load::RefusesJobs,
        "loaded" => Load::Usable,
        _ => Load::Invalid(properties.take::<(String, String)>("LoadError")?.1),
    })
}

fn service(properties: &mut Properties) -> Reply<Option<ServiceDefinition>> {
    let commands: Vec<Exec> = properties.take("ExecStart")?;
    let Some((program, arguments, ..)) = commands.into_iter().next() else { return Ok(None) };

    let mut preparations: Vec<Exec> = properties.take("ExecStartPre")?;
    preparations.retain(|(_, _, may_fail, ..)| !may_fail);

    let mut has_own_files = false;
    for name in ["RootDirectory", "RootImage"] {
        has_own_files |= properties.text(name)?.is_some();
    }
    for name in ["BindPaths", "BindReadOnlyPaths"] {
        let binds: Vec<Bind> = properties.take(name)?;
        has_own_files |= binds.iter().any(|(source, ..)| may_hold_files(source));
    }

    let mut conditions: Vec<Condition> = properties.take("Conditions")?;
    conditions.extend(properties.take::<Vec<Condition>>("Asserts")?);

    let created = created_directories(properties)?;
    let forbidden_paths = conditions.iter().filter_map(forbidden_path).collect();
    let mut expected_paths = Vec::from_iter(conditions.into_iter().filter_map(expected_path));
    // A preparation with full privileges may create these.
    if preparations.is_empty() {
        for name in ["ReadWritePaths", "ReadOnlyPaths"] {
            expected_paths.extend(mounted_paths(properties.take(name)?, &created));
        }
    }

    let has_main_process = properties.take::<String>("Type")? != "forking"
        || properties.take::<bool>("GuessMainPID")?
        || properties.text("PIDFile")?.is_some();

    Ok(Some(ServiceDefinition {
        program,
        arguments: arguments.into_iter().skip(1).collect(),
        preparations: preparations.into_iter().map(|(program, ..)| program).collect(),
        user: properties.text("User")?,
        group: properties.text("Group")?,
        supplementary_groups: properties.take("SupplementaryGroups")?,
        has_dynamic_user: properties.take("DynamicUser")?,
        working_directory: working_directory(properties, &created)?,
        environment: properties.take("Environment")?,
        environment_files: properties.take("EnvironmentFiles")?,
        expected_paths,
        forbidden_paths,
        has_own_files,
        outlives_daemon: !has_main_process && properties.take::<bool>("RemainAfterExit")?,
    }))
}

/// The path that must exist for a condition to hold.
fn expected_path((name, is_alternative, is_negated, path, _): Condition) -> Option<PathBuf> {
    const TESTS: [&str; 5] =
        ["PathExists", "PathIsDirectory", "DirectoryNotEmpty", "FileNotEmpty", "FileIsExecutable"];

    let needs_path = TESTS.iter().any(|test| name.ends_with(test));
    (needs_path && !is_alternative && !is_negated).then(|| path.into())
}

/// The path that must not exist for a condition to hold.
fn forbidden_path((name, is_alternative, is_negated, path, _): &Condition) -> Option<PathBuf> {
    (name.ends_with("PathExists") && *is_negated && !is_alternative).then(|| path.into())
}

/// A device or a socket of systemd hides no file that a start reads. Debian's HAProxy binds `/dev/log` into its chroot.
fn may_hold_files(source: &str) -> bool {
    !["/dev/", "/run/systemd/"].iter().any(|directory| source.starts_with(directory))
}

/// The directories that systemd creates when the unit starts.
fn created_directories(properties: &mut Properties) -> Reply<Vec<PathBuf>> {
    let mut created = Vec::new();
    for (setting, parent) in CREATED {
        let names: Vec<String> = properties.take(setting)?;
        created.extend(names.iter().map(|name| PathBuf::from(parent).join(name)));
    }
    Ok(created)
}

/// Whether a path of a setting must exist before the start. An optional one has a prefix such as `-` or `!`.
fn must_exist(path: &Path, created: &[PathBuf]) -> bool {
    path.is_absolute() && !created.iter().any(|directory| directory.starts_with(path))
}

fn mounted_paths(setting: Vec<String>, created: &[PathBuf]) -> Vec<PathBuf> {
    setting.into_iter().map(PathBuf::from).filter(|path| must_exist(path, created)).collect()
}

fn working_directory(properties: &mut Properties, created: &[PathBuf]) -> Reply<Option<PathBuf>> {
    let directory = PathBuf::from(properties.take::<String>("WorkingDirectory")?);
    Ok(must_exist(&directory, created).then_some(directory))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bound_socket_hides_no_files() {
        assert!(!may_hold_files("/dev/log"));
        assert!(may_hold_files("/srv/app"));
    }

    #[test]
    fn a_target_and_a_service_that_only_succeeds_run_no_process() {
        let service =
            |program: &str| ServiceDefinition { program: program.into(), ..Default::default() };

        assert!(runs_no_process("stack.target", None));
        assert!(runs_no_process("postgresql.service", Some(&service("/bin/true"))));
        assert!(!runs_no_process("nginx.service", Some(&service("/usr/sbin/nginx"))));
        assert!(!runs_no_process("job.timer", None));
    }

    #[test]
    fn a_writable_path_is_needed_unless_it_is_optional_or_created() {
        let setting = ["/srv/app", "-/srv/optional", "/var/lib/app"].map(String::from).into();
        assert_eq!(mounted_paths(setting, &["/var/lib/app".into()]), [Path::new("/srv/app")]);
    }

    #[test]
    fn only_a_plain_condition_needs_its_path() {
        let path = |name: &str, is_alternative, is_negated| {
            expected_path((name.into(), is_alternative, is_negated, "/etc/app".into(), 0))
        };

        assert_eq!(path("ConditionPathExists", false, false), Some("/etc/app".into()));
        assert_eq!(path("AssertFileNotEmpty", false, false), Some("/etc/app".into()));
        assert_eq!(path("ConditionPathExists", true, false), None);
        assert_eq!(path("ConditionPathExists", false, true), None);
        assert_eq!(path("ConditionPathExistsGlob", false, false), None);
    }
}
