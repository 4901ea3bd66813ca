//! What a service unit needs, according to systemd.
//!
//! Only the unit's settings count. What its program loads, starts or reads is left to `readiness-command` and to a real move.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use crm_api::observation::{Need, Outcome};
use crm_lrm::systemd::ServiceDefinition;

use super::context::{Variables, account, environment};
use super::surroundings;
use crate::readiness::binding::Binding;
use crate::readiness::command;
use crate::readiness::host::{self, Host};
use crate::readiness::jobs::Job;
use crate::readiness::mysql::Database;
use crate::readiness::storage::paths_in;
use crate::readiness::web_server::{Kind, WebServer};

/// The specifiers that systemd replaces with the host's name, machine ID, boot ID or kernel release.
const HOST_SPECIFIERS: [&str; 6] = ["%H", "%l", "%q", "%m", "%b", "%v"];

/// `id` is that of the resource, and `files` define the unit. It `moves` if it runs on one node at a time.
pub fn jobs(
    id: &str,
    unit: &str,
    files: &[PathBuf],
    service: &ServiceDefinition,
    moves: bool,
) -> Vec<Job> {
    let mut jobs = Vec::new();
    // systemd also accepts a number that no account has.
    let user = service
        .user
        .as_ref()
        .filter(|name| !service.has_dynamic_user && name.parse::<u32>().is_err());
    jobs.extend(user.map(|name| Job::user(name).required()));

    let own_group = service.group.iter().filter(|_| !service.has_dynamic_user);
    let groups = own_group.chain(&service.supplementary_groups);
    let named_groups = groups.filter(|name| name.parse::<u32>().is_err());
    jobs.extend(named_groups.map(|name| Job::group(name).required()));

    let environment_files = service
        .environment_files
        .iter()
        .filter(|(path, is_optional)| !is_optional && !path.contains('*'));
    jobs.extend(environment_files.map(|(path, _)| Job::path(Path::new(path)).required()));
    // A condition is tested only at the start, so the active node may lack its path by now.
    jobs.extend(service.expected_paths.iter().map(|path| Job::path(path)));
    jobs.extend(service.forbidden_paths.iter().map(|path| surroundings::absence(path)));
    jobs.push(surroundings::output_directories(unit, files, service));
    jobs.push(surroundings::own_directories(unit, files));
    jobs.push(surroundings::runtime_space());

    if service.has_own_files {
        let reason = "it has a root directory or mounts of its own";
        jobs.push(Job::skipped(Need::Resource, &format!("the files of {unit}"), reason));
        return jobs;
    }
    jobs.extend(service.working_directory.iter().map(|path| Job::path(path).required()));
    jobs.extend(service.preparations.iter().map(|program| Job::program(program).required()));

    jobs.push(Job::program(&service.program).required());

    if let Some(database) = database(id, service, moves) {
        jobs.push(Job::owner(id, "mysql", vec!["/var/lib/mysql".into()]));
        jobs.push(Job::mysql(database));
    } else if let Some(kind) = Kind::of_program(&service.program) {
        let service = service.clone();
        let subject = format!("the configuration of {unit}");
        jobs.push(Job::new(Need::Resource, &subject.clone(), move |host| {
            test(host, &subject, kind, &service)
        }));
    } else {
        jobs.extend(user.filter(|name| *name != "root").map(|name| access(unit, name, service)));
        // The instances of a clone usually have settings of their own.
        if moves {
            jobs.push(comparisons(unit, files, service));
        }
    }
    jobs
}

/// Compares the IDs of the user of a unit that moves. They must be equal if the unit names a path on a volume. If it only
/// `follows_volume`, it may not use that, so a difference is merely reported.
pub fn owner(unit: &str, service: &ServiceDefinition, follows_volume: bool) -> Option<Job> {
    let name = service.user.clone().filter(|name| name != "root" && !service.has_dynamic_user)?;

    let words = service.arguments.iter().chain(&service.environment).chain([&service.program]);
    let mut paths = Vec::from_iter(words.flat_map(|word| paths_in(word)).map(Path::to_path_buf));
    paths.extend(service.working_directory.iter().chain(&service.expected_paths).cloned());

    let subject = format!("the user {name} of {unit}");
    Some(Job::new(Need::Resource, &subject.clone(), move |host| {
        if paths.iter().any(|path| host.storage.is_managed(path)) {
            host.owner(&name);
        } else if follows_volume && let Some((uid, gid)) = account(&name, None) {
            host.add(
                Need::Resource,
                &subject,
                Outcome::Present(format!("uid {uid} and gid {gid}")),
            );
        }
    }))
}

/// The digests by which the nodes compare an application's unit, its environment files and its start script.
fn comparisons(unit: &str, files: &[PathBuf], service: &ServiceDefinition) -> Job {
    let subject = format!("the command and environment of {unit}");
    let files = files.to_vec();
    let service = service.clone();

    Job::new(Need::Resource, &subject.clone(), move |host| {
        let lines = Vec::from_iter(files.iter().flat_map(|file| host.lines(file)).flatten());
        if lines.iter().any(|line| HOST_SPECIFIERS.iter().any(|name| line.contains(name))) {
            host.skip(Need::Resource, &subject, "they may depend on the host, as with %H");
        } else {
            let command = [&service.program].into_iter().chain(&service.arguments);
            let digest = host::digest(command.chain(&service.environment).chain(&service.user));
            host.add(Need::Resource, &subject, Outcome::Present(digest));
        }

        for (name, is_optional) in &service.environment_files {
            // `ExecStartPre=` may write the file.
            if *is_optional && service.preparations.is_empty() {
                host.optional_content(Path::new(name));
            } else {
                host.content(Path::new(name));
            }
        }

        let program = Path::new(&service.program);
        if is_own_script(host, program) {
            host.content(program);
        }
    })
}

/// Whether a program is a script that should be equal on all nodes. Those of packages differ during any rolling update,
/// and a binary may have been built on each node.
fn is_own_script(host: &Host<'_>, program: &Path) -> bool {
    let is_own = host.storage.obstacle(program).is_none()
        && program.is_file()
        && host.storage.follow(program).is_some_and(|end| !is_packaged(&end));
    if !is_own {
        return false;
    }

    let mut magic = [0; 2];
    File::open(program).and_then(|mut file| file.read_exact(&mut magic)).is_ok() && magic == *b"#!"
}

/// Whether a path is in a directory of the distribution's packages.
fn is_packaged(path: &Path) -> bool {
    ["/usr", "/lib", "/bin", "/sbin"].iter().any(|top| path.starts_with(top))
        && !path.starts_with("/usr/local")
}

/// Checks that the unit's user may run its program and enter its working directory. The unit may grant further groups
/// or capabilities, so a refusal counts only if another node has none.
fn access(unit: &str, user: &str, service: &ServiceDefinition) -> Job {
    let mut paths = vec![PathBuf::from(&service.program)];
    paths.extend(service.working_directory.clone());

    let subject = format!("the access of {user} to the files of {unit}");
    let user = user.to_string();
    let group = service.group.clone();

    Job::new(Need::Resource, &subject.clone(), move |host| {
        // A user or a file that is missing or out of reach has a check of its own.
        let Some((uid, gid)) = account(&user, group.as_deref()) else { return };
        paths.retain(|path| host.storage.obstacle(path).is_none() && path.exists());

        let deadline = host.deadline;
        let permits = |path: &Path| command::permits(&uid, &gid, "-x", path, deadline);

        match first_refusal(&paths, permits) {
            Ok(None) => host.expect(Need::Resource, &subject, true, String::new()),
            Ok(Some(act)) => {
                let reason = format!("the user {user} may not {act}");
                host.expect(Need::Resource, &subject, false, reason);
            }
            Err(reason) => host.skip(Need::Resource, &subject, &reason),
        }
    })
}

/// What a user may not do, in words. `permits` tells whether that user may execute or enter a path.
fn first_refusal(
    paths: &[PathBuf],
    permits: impl Fn(&Path) -> Result<bool, String>,
) -> Result<Option<String>, String> {
    for path in paths {
        if permits(path)? {
            continue;
        }

        // The outermost directory is the cause, on the way to a link or to its target.
        let target = path.canonicalize().unwrap_or_else(|_| path.clone());
        let inside_out = Vec::from_iter(target.ancestors().chain(path.ancestors().skip(1)));
        for directory in inside_out.into_iter().rev().filter(|part| part.is_dir()) {
            if !permits(directory)? {
                return Ok(Some(format!("enter the directory {}", directory.display())));
            }
        }

        return Ok(Some(format!("execute {}", path.display())));
    }
    Ok(None)
}

fn database(id: &str, service: &ServiceDefinition, moves: bool) -> Option<Database> {
    let ServiceDefinition { program, arguments, user, .. } = service;
    // Some releases of MariaDB's unit start the server through a shell.
    let names_server = |word: &String| word.contains("/mariadbd") || word.contains("/mysqld");
    if user.as_deref() != Some("mysql") || !arguments.iter().chain([program]).any(names_server) {
        return None;
    }

    let options =
        Vec::from_iter(arguments.iter().map(String::as_str).filter(|word| word.starts_with("--")));
    Some(Database {
        id: id.into(),
        binary: Some(program.clone()).filter(|path| !path.ends_with("/sh")),
        config: options
            .iter()
            .find_map(|word| word.strip_prefix("--defaults-file="))
            .map(String::from),
        moving: moves.then(|| options.join(" ")),
        binding: Binding::default(),
        is_unprivileged: service.preparations.is_empty(),
    })
}

/// Has a web server test the command line and the environment of its unit.
fn test(host: &mut Host<'_>, subject: &str, kind: Kind, service: &ServiceDefinition) {
    let user = service.user.as_deref().filter(|name| *name != "root");
    let account = user.and_then(|name| account(name, service.group.as_deref()));
    if service.has_dynamic_user || user.is_some() && account.is_none() {
        return host.skip(Need::Resource, subject, "the test needs a user that does not exist");
    }

    let variables = environment(host, service);
    let arguments = service.arguments.iter().flat_map(|word| expand(word, &variables)).collect();
    let server = WebServer::new(kind, vec![service.program.clone()], arguments);
    host.web_server(&WebServer { variables: variables.into_iter().collect(), account, ..server });
}

/// As systemd does it: `$NAME` as a whole word becomes any number of words, and `${NAME}` stays within its word.
fn expand(word: &str, variables: &Variables) -> Vec<String> {
    let value = |name: &str| variables.get(name).map_or("", String::as_str);
    if let Some(name) = word.strip_prefix('$').filter(|name| !name.starts_with(['{', '$'])) {
        return split_quoted(value(name));
    }

    let mut parts = word.split("${");
    let mut expanded = parts.next().unwrap_or_default().to_string();
    for part in parts {
        match part.split_once('}') {
            Some((name, rest)) => expanded.extend([value(name), rest]),
            None => expanded.extend(["${", part]),
        }
    }
    vec![expanded]
}

/// Splits at the white space that is not in quotes, and removes those.
fn split_quoted(text: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut quote = None;
    for c in text.chars() {
        match quote {
            Some(open) if c == open => quote = None,
            None if c == '"' || c == '\'' => quote = Some(c),
            None if c.is_whitespace() => words.push(String::new()),
            _ => words.last_mut().into_iter().for_each(|word| word.push(c)),
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use std::os::unix::fs::PermissionsExt as _;

    use crm_api::observation::Check;

    use super::*;
    use crate::readiness::host::Finding;
    use crate::readiness::jobs::{self, Jobs};
    use crate::readiness::storage::Storage;

    /// The results of a unit's checks on this machine.
    fn checks(files: &[PathBuf], service: &ServiceDefinition) -> impl Iterator<Item = Check> {
        let mut all = Jobs::default();
        all.add((), jobs("api", "api.service", files, service, true), false);

        let found = all.run(Storage::default(), Vec::new(), jobs::TIMEOUT);
        found.into_iter().filter_map(|((), finding)| match finding {
            Finding::Result(check) => Some(check),
            Finding::CouldNotTell(_) => None,
        })
    }

    /// The subjects that a unit certainly needs, and that this machine lacks.
    fn missing(service: &ServiceDefinition) -> Vec<String> {
        let is_missing = |check: &Check| matches!(check.outcome, Outcome::Missing(_));
        checks(&[], service).filter(is_missing).map(|check| check.subject).collect()
    }

    /// The reasons for what this machine lacks, and what would count if another node had it.
    fn lacks(files: &[PathBuf], service: &ServiceDefinition) -> Vec<String> {
        let reasons = checks(files, service).filter_map(|check| match check.outcome {
            Outcome::Absent(reason) => Some(reason),
            _ => None,
        });
        reasons.collect()
    }

    #[test]
    fn a_start_also_needs_its_conditions_and_its_log_directory() {
        let directory = tempfile::tempdir().unwrap();
        let unit_file = directory.path().join("api.service");
        std::fs::write(&unit_file, "StandardOutput=append:/no-such-logs/out.log\n").unwrap();
        let service = ServiceDefinition {
            program: "/bin/sh".into(),
            forbidden_paths: vec![unit_file.clone()],
            ..ServiceDefinition::default()
        };

        let found = lacks(&[unit_file], &service).join("\n");

        for wanted in ["/no-such-logs does", "api.service exists"] {
            assert!(found.contains(wanted), "no '{wanted}' in {found}");
        }
    }

    #[test]
    fn the_command_and_the_environment_of_an_application_are_compared() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let findings = |argument: &str, variables: &str| {
            std::fs::write(&file, variables).unwrap();
            let service = ServiceDefinition {
                arguments: vec![argument.into()],
                environment_files: vec![(file.path().to_str().unwrap().into(), true)],
                ..ServiceDefinition::default()
            };
            let mut all = Jobs::default();
            all.add((), vec![comparisons("api.service", &[], &service)], false);
            all.run(Storage::default(), Vec::new(), jobs::TIMEOUT)
        };

        let usual = findings("--quick", "A=1");
        assert_eq!(findings("--quick", "# A comment.\nA=1"), usual);
        assert_ne!(findings("--quick", "A=2"), usual);
        assert_ne!(findings("--slow", "A=1"), usual);
    }

    #[test]
    fn the_ids_of_a_user_matter_beside_a_volume() {
        let needs = |argument: &str, follows_volume| {
            let service = ServiceDefinition {
                arguments: vec![argument.into()],
                user: Some("nobody".into()),
                ..ServiceDefinition::default()
            };
            let mut all = Jobs::default();
            all.add((), Vec::from_iter(owner("api.service", &service, follows_volume)), false);

            let storage = Storage::new(&[], vec!["/volume".into()], Vec::new());
            let found = all.run(storage, Vec::new(), jobs::TIMEOUT);
            Vec::from_iter(found.iter().map(|((), finding)| finding.key().0))
        };

        assert_eq!(needs("--data=/volume/shop", false), [Need::Owner]);
        assert_eq!(needs("--quick", true), [Need::Resource]);
        assert!(needs("--quick", false).is_empty());
    }

    #[test]
    fn the_groups_of_a_unit_are_needed_unless_systemd_allocates_them() {
        let mut service = ServiceDefinition {
            program: "/bin/sh".into(),
            group: Some("no-such-own".into()),
            supplementary_groups: ["root", "54321", "no-such-other"].map(String::from).into(),
            ..ServiceDefinition::default()
        };
        assert_eq!(missing(&service), ["the group no-such-own", "the group no-such-other"]);

        service.has_dynamic_user = true;
        assert_eq!(missing(&service), ["the group no-such-other"]);
    }

    #[test]
    fn the_program_the_directory_and_the_environment_file_of_a_unit_are_needed() {
        let service = ServiceDefinition {
            program: "/no-such-api/run.sh".into(),
            arguments: vec!["/no-such-api/output".into()],
            working_directory: Some("/no-such-api".into()),
            environment_files: vec![
                ("/no-such-api/env".into(), false),
                ("/no-such-api/optional".into(), true),
            ],
            ..ServiceDefinition::default()
        };
        assert_eq!(missing(&service), ["/no-such-api/env", "/no-such-api", "/no-such-api/run.sh"]);
    }

    #[test]
    fn a_directory_that_the_user_may_not_enter_is_no_all_clear() {
        let private = tempfile::Builder::new().tempdir_in(".").unwrap();
        std::fs::set_permissions(&private, std::fs::Permissions::from_mode(0o700)).unwrap();
        let service = ServiceDefinition {
            program: "/bin/sh".into(),
            working_directory: Some(private.path().canonicalize().unwrap()),
            ..ServiceDefinition::default()
        };
        let mut all = Jobs::default();
        all.add((), vec![access("api.service", "65534", &service)], false);

        let found = all.run(Storage::default(), Vec::new(), jobs::TIMEOUT);
        let refusals = found.iter().filter(|((), finding)| {
            matches!(finding, Finding::Result(check) if matches!(check.outcome, Outcome::Absent(_)))
        });

        // Only root can take on another user's rights. For anybody else the check could not tell.
        let probe = ["--init-groups", "--reuid", "65534", "--regid", "65534", "true"];
        let switch = std::process::Command::new("/usr/bin/setpriv").args(probe).output();
        let can_switch = switch.is_ok_and(|output| output.status.success());
        assert_eq!(refusals.count(), usize::from(can_switch), "{found:?}");
    }

    #[test]
    fn a_refusal_names_the_outermost_directory_or_else_the_file() {
        let directory = tempfile::tempdir().unwrap();
        let closed = directory.path().canonicalize().unwrap();
        let program = closed.join("bin/api");
        std::fs::create_dir(closed.join("bin")).unwrap();
        std::fs::write(&program, "").unwrap();

        let refusal = |forbidden: &Path| {
            let permits = |path: &Path| Ok(!path.starts_with(forbidden));
            first_refusal(std::slice::from_ref(&program), permits).unwrap().unwrap()
        };

        assert_eq!(refusal(&closed), format!("enter the directory {}", closed.display()));
        assert_eq!(refusal(&program), format!("execute {}", program.display()));
    }

    #[test]
    fn variables_are_expanded_as_by_systemd() {
        let variables = [("OPTIONS".to_string(), "-g 'daemon on;'".to_string())].into();
        assert_eq!(expand("$OPTIONS", &variables), ["-g", "daemon on;"]);
        assert_eq!(expand("a${OPTIONS}${UNSET}", &variables), ["a-g 'daemon on;'"]);
        assert!(expand("$UNSET", &variables).is_empty());
    }

    #[test]
    fn a_command_that_names_the_host_is_not_compared() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let is_compared = |text: &str| {
            std::fs::write(&file, text).unwrap();
            let job = comparisons("api.service", &[file.path().into()], &Default::default());
            let mut all = Jobs::default();
            all.add((), vec![job], false);

            let found = all.run(Storage::default(), Vec::new(), jobs::TIMEOUT);
            matches!(found[..], [((), Finding::Result(_))])
        };

        assert!(is_compared("# Not %H.\nEnvironment=INSTANCE=%i"));
        assert!(!is_compared("Environment=HOSTNAME=%H"));
    }

    /// The results of some jobs, by their subjects.
    fn outcomes(jobs: Vec<Job>) -> BTreeMap<String, Outcome> {
        let mut all = Jobs::default();
        all.add((), jobs, false);

        let found = all.run(Storage::default(), Vec::new(), jobs::TIMEOUT);
        let results = found.into_iter().filter_map(|((), finding)| match finding {
            Finding::Result(check) => Some((check.subject, check.outcome)),
            Finding::CouldNotTell(_) => None,
        });
        results.collect()
    }

    #[test]
    fn a_start_script_is_compared_but_a_binary_is_not() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let program = file.path().to_str().unwrap().to_string();
        let service = ServiceDefinition { program, ..ServiceDefinition::default() };
        let found = |text: &str| {
            std::fs::write(&file, text).unwrap();
            outcomes(vec![comparisons("api.service", &[], &service)])
        };

        assert_ne!(found("#!/bin/sh\nserve 1"), found("#!/bin/sh\nserve 2"));
        assert_eq!(found("\x7fELF 1"), found("\x7fELF 2"));
    }

    #[test]
    fn an_empty_program_cannot_start() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o755)).unwrap();
        let program = file.path().to_str().unwrap();
        let failure = Outcome::Failed(format!("the program {program} is empty"));
        let fails = || outcomes(vec![Job::program(program)]).values().any(|own| *own == failure);
        assert!(fails());

        std::fs::write(&file, "#!/bin/sh\n").unwrap();
        assert!(!fails());
    }
}
