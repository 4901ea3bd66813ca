//! Has the dynamic linker look for the libraries of a unit's program, as the unit's user and with its search path.
//!
//! The unit may provide further libraries, and `ldd` also fails for a static program, so a failure counts only if
//! another node has none.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use crm_api::observation::Need;
use crm_lrm::systemd::ServiceDefinition;

use super::context::{account, environment};
use crate::readiness::command::{self, Exit};
use crate::readiness::host::Host;
use crate::readiness::jobs::Job;

const SEARCH_PATH: &str = "LD_LIBRARY_PATH";
const ON_STORAGE: &str = "they may be on shared storage";

pub fn job(unit: &str, service: &ServiceDefinition) -> Job {
    let subject = format!("the libraries of {unit}");
    let service = service.clone();

    Job::new(Need::Resource, &subject.clone(), move |host| {
        let program = Path::new(&service.program);
        if host.storage.obstacle(program).is_some() || !is_binary(program) {
            return;
        }

        match link(host, &service) {
            Ok(exit) => match defect(&service.program, &exit) {
                Some(reason) => host.expect(Need::Resource, &subject, false, reason),
                None => host.expect(Need::Resource, &subject, true, String::new()),
            },
            Err(reason) => host.skip(Need::Resource, &subject, &reason),
        }
    })
}

/// Runs `ldd`. The error is why its result would say nothing.
fn link(host: &mut Host<'_>, service: &ServiceDefinition) -> Result<Exit, String> {
    let search_path = environment(host, service).remove(SEARCH_PATH).unwrap_or_default();
    let is_on_storage = |path: &str| host.storage.obstacle(Path::new(path)).is_some();
    if search_path.split(':').filter(|path| path.starts_with('/')).any(is_on_storage) {
        return Err(ON_STORAGE.into());
    }

    // `ldd` may run code of the program, so it gets no more rights than the unit has.
    let user = service.user.as_deref().unwrap_or("root");
    let (user, group) =
        if service.has_dynamic_user { ("nobody", None) } else { (user, service.group.as_deref()) };
    let (uid, gid) = account(user, group).ok_or(format!("the user {user} does not exist"))?;
    // The linker expands `$ORIGIN` from the file itself, and `ldd` from the name that it is given.
    let program = std::fs::canonicalize(&service.program).map_err(|error| error.to_string())?;
    let program = program.to_string_lossy();
    let assignment = format!("{SEARCH_PATH}={search_path}");
    let as_user = ["--init-groups", "--reuid", &uid, "--regid", &gid];
    let ldd = ["env", "LC_ALL=C", &assignment, "/usr/bin/ldd", &program];

    let exit =
        command::run(Path::new("/usr/bin/setpriv"), &[as_user, ldd].concat(), &[], host.deadline)?;
    if exit.stdout.split_whitespace().filter(|word| word.starts_with('/')).any(is_on_storage) {
        return Err(ON_STORAGE.into());
    }
    Ok(exit)
}

fn is_binary(path: &Path) -> bool {
    let mut magic = [0; 4];
    File::open(path).and_then(|mut file| file.read_exact(&mut magic)).is_ok()
        && magic == *b"\x7fELF"
}

/// Why the program cannot be loaded.
fn defect(program: &str, exit: &Exit) -> Option<String> {
    let lines = || exit.stdout.lines().chain(exit.stderr.lines()).map(str::trim);

    let missing = Vec::from_iter(lines().filter_map(|line| line.strip_suffix(" => not found")));
    if !missing.is_empty() {
        return Some(format!("{program} lacks {}", missing.join(", ")));
    }

    // A version that is missing does not change the exit status.
    let old_library = lines().find(|line| line.contains("' not found (required by "));
    let failure = || lines().next_back().unwrap_or("ldd has failed");
    let message = old_library.or_else(|| (exit.status != 0).then(failure))?;
    Some(format!("{program} cannot be loaded: {}", command::shortened(message)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn defect_of(status: i32, stdout: &str, stderr: &str) -> Option<String> {
        defect("/app", &Exit { status, stdout: stdout.into(), stderr: stderr.into() })
    }

    #[test]
    fn only_a_program_that_the_linker_can_load_passes() {
        let libc = "\tlibc.so.6 => /lib/libc.so.6 (0x7f00)\n";
        assert_eq!(defect_of(0, libc, ""), None);

        let missing = format!("\tlibapp.so.1 => not found\n{libc}");
        assert_eq!(defect_of(0, &missing, "").unwrap(), "/app lacks libapp.so.1");

        let old = "/app: /lib/libc.so.6: version `GLIBC_2.38' not found (required by /app)\n";
        assert!(defect_of(0, libc, old).unwrap().contains("GLIBC_2.38"));
        assert!(defect_of(1, "", "\tnot a dynamic executable\n").is_some());
    }
}
