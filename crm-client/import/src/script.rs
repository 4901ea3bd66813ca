//! What the text of a hand-written init script reveals. Nothing is run.
//!
//! The cluster probes with `status`, where heartbeat simply stopped every member of a group that it gave up.

use crate::config::Primitive;

/// Programs that attach storage which two nodes must not use at once.
const STORAGE: &[&str] = &[
    "mount",
    "umount",
    "drbdadm",
    "drbdsetup",
    "vgchange",
    "lvchange",
    "mdadm",
    "cryptsetup",
    "zpool",
    "iscsiadm",
];

/// How far the `status` action of a script can be relied on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// There is none, or it always gives the same answer.
    Missing,
    /// It tests something, but its exit status may not show the result.
    Doubtful,
    /// Its exit status is the result of a test.
    Reliable,
}

/// The lines without comments.
fn code(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.lines().map(|line| line.split(" #").next().unwrap_or_default().trim());
    lines.filter(|line| !line.is_empty() && !line.starts_with('#'))
}

/// The commands in the branch of a `case` for `status`.
fn status_branch(code: &str) -> Option<&str> {
    code.match_indices(')').find_map(|(end, _)| {
        let pattern = code[..end].rsplit(['\n', ';']).next()?;
        let pattern = pattern.rsplit_once(" in ").map_or(pattern, |(_, rest)| rest);
        let mut words =
            pattern.split('|').map(|word| word.trim_matches([' ', '\t', '(', '"', '\'']));
        // A usage message has the same words, but also blanks.
        let is_pattern = !words.clone().any(|word| word.contains([' ', '\t']));
        (is_pattern && words.any(|word| word == "status"))
            .then(|| code[end + 1..].split(";;").next())?
    })
}

pub fn status(text: &str) -> Status {
    let lines: Vec<&str> = code(text).collect();
    let code = lines.join("\n");
    // Debian's library implements the actions.
    if text.contains("/lib/init/init-d-script") {
        return Status::Reliable;
    }
    let Some(branch) = status_branch(&code) else {
        // It may dispatch in another way, or pass the action on to another program.
        let is_message =
            |line: &str| line.contains("echo") || line.to_lowercase().contains("usage");
        let may_have = |line: &&str| {
            (line.contains("status") && !is_message(line))
                || line.contains("$@")
                || line.contains("$*")
                || (line.contains("$1") && !line.contains("case") && !line.contains("if "))
        };
        return if lines.iter().any(may_have) { Status::Doubtful } else { Status::Missing };
    };
    let commands: Vec<Vec<&str>> = branch
        .split(['\n', ';', '&', '|'])
        .map(|it| it.split_whitespace().skip_while(|it| ["then", "else"].contains(it)).collect())
        .filter(|words: &Vec<&str>| !words.is_empty() && words[0] != "esac")
        .collect();
    let is_message = |words: &Vec<&str>| ["echo", "printf", "true", ":"].contains(&words[0]);
    if commands.iter().all(|words| is_message(words) || words[0] == "exit") {
        return Status::Missing;
    }
    let passes_on = |words: &Vec<&str>| match words[..] {
        ["exit", "0"] => false,
        ["exit" | "exec", ..] => true,
        [word] => word.ends_with("=$?") && lines.last().is_some_and(|it| it.starts_with("exit $")),
        _ => false,
    };
    // A function of the script may only print, so the last command must be known to test.
    let ends_with_test = commands.last().is_some_and(|words| {
        ["status", "rh_status", "status_of_proc", "checkproc", "pidof", "pgrep", "test", "["]
            .contains(&words[0])
    }) && lines.last().is_some_and(|it| matches!(*it, "esac" | "exit $?"));
    if commands.iter().any(passes_on) || ends_with_test {
        Status::Reliable
    } else {
        Status::Doubtful
    }
}

pub fn attaches_storage(text: &str) -> bool {
    let words = code(text).flat_map(|line| line.split([' ', '\t', ';', '&', '|', '(', '`', '=']));
    words.filter_map(|word| word.rsplit('/').next()).any(|word| STORAGE.contains(&word))
}

/// Makes `primitive` run a script whose state the agent records, and which initially runs where `address` is.
pub fn keep_state(primitive: &mut Primitive, file: &str, address: Option<&str>) {
    primitive.agent = "ocf:crm:script".into();
    primitive.params.set("file", file);
    primitive.params.set("status", "none");
    primitive.params.set_some("address", address);
}

/// The consequence of [`keep_state`] without an address.
pub fn unplaced(file: &str) -> String {
    format!(
        "{file} has no reliable status action, and no address shows where it runs, so the cluster may start it on a \
         second node; stop it before the cluster takes over, or add a status action that exits with 3 when it is stopped"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(branch: &str, end: &str) -> Status {
        status(&format!("#!/bin/sh\ncase \"$1\" in\nstart) a;;\nstop) b;;\n{branch}\nesac\n{end}"))
    }

    #[test]
    fn only_a_status_that_can_fail_is_relied_on() {
        for branch in [
            "",
            "# status) pidof a;;",
            "*) echo \"Usage: a (start|stop|status)\";;",
            "status) ;;",
            "status) echo running; exit 0;;",
        ] {
            assert_eq!(with(branch, "exit 0"), Status::Missing, "{branch}");
        }
        for branch in [
            "status) pidof a;;",
            "status)\nif pidof a; then echo running; else echo stopped; fi\n;;",
            "status) show; RETVAL=$?;;",
        ] {
            assert_eq!(with(branch, "exit 0"), Status::Doubtful, "{branch}");
        }
        for (branch, end) in [
            ("status) status_of_proc a a && exit 0 || exit $?;;", "exit 0"),
            ("monitor|\"status\")\nstatus a\nRETVAL=$?\n;;", "exit $RETVAL"),
            ("status) [ -e /run/a ] || exit 3;;", ""),
            ("status) pidof a;;", ""),
        ] {
            assert_eq!(with(branch, end), Status::Reliable, "{branch}");
        }
        assert_eq!(status("#!/bin/sh\nexec apachectl \"$@\""), Status::Doubtful);
    }

    #[test]
    fn storage_is_recognized_by_the_programs_that_attach_it() {
        assert!(attaches_storage("start) drbdadm primary r0 && /bin/mount /srv;;"));
        assert!(!attaches_storage("# mount it first\nstart) mountpoint /srv;;"));
    }
}
