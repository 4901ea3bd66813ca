//! Help for the programs that run as `crm NAME` outside the shell.

/// One program.
struct Program {
    name: &'static str,
    arguments: &'static str,
    about: &'static str,
    details: &'static str,
    /// It parses `--help` itself.
    has_own_help: bool,
}

const PROGRAMS: &[Program] = &[
    Program {
        name: "demo",
        arguments: "[--batch] [--only TEXT] [--repeat N] [--logs DIR] [--console] [--port PORT]",
        about: "run a three-node cluster on this machine and show it fail over",
        details: "The nodes run in namespaces; the machine's own network and files are not changed.",
        has_own_help: true,
    },
    Program {
        name: "lab",
        arguments: "COMMAND [ARGUMENT ...]",
        about: "rehearse failures, changes and upgrades on a cluster on this machine",
        details: "The nodes run in namespaces, without root. 'crm lab load FILE' runs a production configuration with\n\
                  stand-in agents, and 'crm lab chaos' injects random faults.",
        has_own_help: true,
    },
    Program {
        name: "web",
        arguments: "[OPTION ...] | login | session {list|end} | token {create|list|revoke}",
        about: "serve the web console and the HTTP API",
        details: "It listens on port 7630 with TLS. 'crm web login' prints a one-time login link.",
        has_own_help: true,
    },
    Program {
        name: "links",
        arguments: "[--to FILE] DIR",
        about: "create links named crm_mon, cibadmin, crm_resource, ... in a directory",
        details: "The links point to this executable, or to FILE. Existing links are replaced; other files are kept.",
        has_own_help: false,
    },
    Program {
        name: "man",
        arguments: "DIR",
        about: "write the manual pages to a directory",
        details: "For example: crm man /usr/local/share/man/man8",
        has_own_help: false,
    },
    Program {
        name: "completion",
        arguments: "bash|zsh|fish",
        about: "print the completion script for a shell",
        details: "For example: crm completion bash > /usr/share/bash-completion/completions/crm",
        has_own_help: false,
    },
    Program {
        name: "condition",
        arguments: "notice|warning|critical CODE TEXT [--progress PERCENT] [--advice TEXT]",
        about: "in a resource agent's monitor: report a problem that is no failure",
        details: "'crm status' shows it on every node until a monitor no longer reports it. CODE consists of lowercase\n\
                  letters, digits and hyphens. The report goes to standard error, so do not redirect that.",
        has_own_help: false,
    },
    Program {
        name: "remoted",
        arguments: "[OPTION ...]",
        about: "run the daemon of a remote node",
        details: "'crm cluster join --remote' sets it up. It can also take the place of pacemaker-remoted.",
        has_own_help: true,
    },
    Program {
        name: "qnetd",
        arguments: "[OPTION ...] | status | sign CLUSTER",
        about: "run a quorum server for other clusters",
        details: "It implements the protocol of corosync-qnetd and runs on a host outside the clusters.",
        has_own_help: true,
    },
];

/// The list of programs, one a line.
pub(crate) fn overview() -> String {
    let lines: String =
        PROGRAMS.iter().map(|p| format!("  {:10}  {}\n", p.name, p.about)).collect();
    format!("Programs (run as 'crm NAME', not at the prompt):\n{lines}")
}

/// The help of one program.
pub(crate) fn help(name: &str) -> Option<String> {
    let Program { arguments, about, details, has_own_help, .. } =
        PROGRAMS.iter().find(|p| p.name == name)?;
    let more = if *has_own_help {
        format!("'crm {name} --help' describes the options.\n")
    } else {
        String::new()
    };
    Some(format!("{name}: {about}\n\nUsage:\n  crm {name} {arguments}\n\n{details}\n{more}"))
}

/// Prints the help if the arguments ask for it and the program has no option parser. Returns whether it did.
pub fn print_help_if_asked(name: &str, arguments: &[String]) -> bool {
    let asked = arguments.iter().any(|word| word == "--help" || word == "-h");
    let has_none = PROGRAMS.iter().any(|p| p.name == name && !p.has_own_help);
    let text = help(name).filter(|_| asked && has_none);
    text.inspect(|text| crate::printer::Printer::default().print(text)).is_some()
}

#[cfg(test)]
mod tests {
    use crate::help::{level, topic};
    use crate::level::Level;

    #[test]
    fn programs_are_listed_and_have_help() {
        for name in ["demo", "links", "man", "completion"] {
            assert!(level(Level::Root).contains(&format!("\n  {name} ")), "{name}");
            let text = topic(Level::Root, &[name.to_string()]).unwrap();
            assert!(text.contains(&format!("Usage:\n  crm {name} ")), "{text}");
        }
    }
}
