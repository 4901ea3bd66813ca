//! Other cluster software that runs on this node.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

/// Pacemaker's processes that manage resources, as the kernel names them. The controller outlives a killed `pacemakerd`.
pub const PACEMAKER: [&str; 2] = ["pacemakerd", "pacemaker-contr"];
/// Why the daemon does not start while one of them runs.
pub const PACEMAKER_RUNS: &str =
    "Pacemaker runs on this node, and two cluster managers must not manage the same resources";
/// What to do about that.
pub const PACEMAKER_HELP: &str = "to replace Pacemaker, run 'crm cluster import' (with --keep-corosync to keep \
                                  Corosync); otherwise stop Pacemaker on all nodes first";

/// The ID of a process with this name. Processes of containers and of this executable, which has such names too, do not
/// count.
pub fn find(name: &str) -> Option<i32> {
    let own = |link: &str| fs::read_link(Path::new("/proc/self").join(link)).ok();
    let (executable, network) = (own("exe"), own("ns/net"));
    let is_wanted = |process: &Path| {
        fs::read_to_string(process.join("comm")).is_ok_and(|comm| comm.trim_end() == name)
            && fs::read_link(process.join("exe")).ok() != executable
            && match fs::read_link(process.join("ns/net")) {
                Ok(theirs) => Some(theirs) == network,
                // A process that has exited has no namespace.
                Err(error) => error.kind() == ErrorKind::PermissionDenied,
            }
    };
    fs::read_dir("/proc").ok()?.flatten().find_map(|entry| {
        let id = entry.file_name().to_str()?.parse().ok()?;
        is_wanted(&entry.path()).then_some(id)
    })
}

/// Whether Corosync itself is installed below `root`. The package has a link to `crm` in its place.
pub fn has_corosync(root: &Path) -> bool {
    root.join("usr/sbin/corosync").canonicalize().is_ok_and(|program| !program.ends_with("crm"))
}

/// Whether Pacemaker keeps the daemon with this cluster.conf from starting. A daemon with a file of its own, as in a
/// demo, is not this machine's cluster manager.
pub fn conflicts_with_pacemaker(conf: &Path) -> bool {
    conf == Path::new("/etc/crm/cluster.conf") && PACEMAKER.iter().any(|name| find(name).is_some())
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader};
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn a_process_is_found_by_its_name_while_it_runs() {
        let name = format!("other{}", std::process::id());
        let script = format!("printf {name} > /proc/self/comm; echo; read line");
        let mut shell = Command::new("sh");
        shell.args(["-c", &script]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = shell.spawn().unwrap();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut String::new()).unwrap();
        assert_eq!(find(&name), i32::try_from(child.id()).ok());
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(find(&name), None);
    }
}
