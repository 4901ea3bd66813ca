//! Fencing devices that the executable carries, by the names that cluster-glue has for them.
//!
//! They are asked as fence agents are: parameters on standard input, a line each, and the exit status is
//! the answer. None of them says that a node is off unless that is proved.

mod ssh;

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::process::ExitCode;
use std::time::Duration;

/// More than anybody has to say to a device.
const LONGEST_INPUT: u64 = 1 << 20;

/// A device.
#[derive(Debug)]
pub struct Device {
    /// `stonith:NAME`.
    pub name: &'static str,
    about: &'static str,
    /// Name, description, and whether it has to be there.
    parameters: &'static [(&'static str, &'static str, bool)],
    /// What it can do with a host.
    actions: &'static [&'static str],
    /// Does it. An error is what people need to know.
    act: fn(&Call<'_>) -> Result<(), String>,
    /// Looks whether it can be used.
    check: fn(&Call<'_>) -> Result<(), String>,
}

const HOSTS: (&str, &str, bool) =
    ("hostlist", "The nodes that this device can fence, unless pcmk_host_list is set", false);

/// All of them.
pub const DEVICES: &[Device] = &[
    Device {
        name: "meatware",
        about: "Manual fencing. The device never confirms anything itself: it names the node, and \
             an operator powers it off and runs 'crm node clearstate NODE'.",
        parameters: &[HOSTS],
        actions: &["off", "reboot"],
        act: |call| {
            let host = call.host;
            Err(format!(
                "an operator has to power {host} off, and then confirm that: crm node clearstate {host}"
            ))
        },
        check: |_| Ok(()),
    },
    Device {
        name: "null",
        about: "Reports success without fencing. For tests only: resources can end up running on \
             two nodes.",
        parameters: &[HOSTS, ("fences_nothing", "Set to yes to confirm that this is a test", true)],
        actions: &["off", "on", "reboot"],
        act: null,
        check: null,
    },
    Device {
        name: "ssh",
        about: "Reboots a responsive node over ssh, and confirms once it is back with a new boot \
             ID. It cannot fence an unresponsive node, so add a device that can.",
        parameters: &[
            HOSTS,
            ("plug", "The address of the node, from pcmk_host_map", false),
            ("user", "The user who may reboot the node without a password; root by default", false),
        ],
        actions: &["reboot"],
        act: |call| ssh::reboot(call, &ssh::run, &std::thread::sleep),
        check: |_| ssh::is_installed(),
    },
    Device {
        name: "suicide",
        about: "Not supported: a node cannot confirm its own shutdown.",
        parameters: &[],
        actions: &["off", "reboot"],
        act: suicide,
        check: suicide,
    },
];

fn null(call: &Call<'_>) -> Result<(), String> {
    match call.get("fences_nothing") {
        Some("yes" | "true" | "1") => Ok(()),
        _ => Err("it fences nothing, so resources could run on two nodes; for a test, set \
             fences_nothing=yes"
            .to_owned()),
    }
}

fn suicide(_: &Call<'_>) -> Result<(), String> {
    Err("a node cannot confirm its own shutdown; use a watchdog instead: crm configure property \
         stonith-watchdog-timeout=10s"
        .to_owned())
}

/// One question to a device.
#[derive(Debug)]
pub(crate) struct Call<'a> {
    /// The node, by the cluster's name.
    host: &'a str,
    parameters: &'a BTreeMap<String, String>,
}

impl Call<'_> {
    fn get(&self, name: &str) -> Option<&str> {
        self.parameters.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }
}

/// Lets time pass.
type Pause<'a> = &'a dyn Fn(Duration);

/// Runs the device that the first argument names.
pub fn main(arguments: &[String]) -> ExitCode {
    let named = arguments.first().and_then(|name| DEVICES.iter().find(|d| d.name == *name));
    let mut input = String::new();
    let read = std::io::stdin().take(LONGEST_INPUT).read_to_string(&mut input);
    let answer = match (named, read) {
        (None, _) => Err("there is no such device".to_owned()),
        (_, Err(error)) => Err(format!("its parameters cannot be read: {error}")),
        (Some(device), Ok(_)) => device.answer(&input),
    };
    // Nobody may listen.
    match answer {
        Ok(text) => {
            let _ = std::io::stdout().write_all(text.as_bytes());
            ExitCode::SUCCESS
        }
        Err(reason) => {
            let _ = writeln!(std::io::stderr(), "{reason}");
            ExitCode::FAILURE
        }
    }
}

impl Device {
    /// What it says to its input, or why not.
    fn answer(&self, input: &str) -> Result<String, String> {
        let pairs = input.lines().filter_map(|line| line.split_once('='));
        let parameters: BTreeMap<String, String> =
            pairs.map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned())).collect();
        let host = parameters.get("nodename").map_or("", String::as_str);
        let call = Call { host, parameters: &parameters };
        let action = call.get("action").unwrap_or("reboot");
        match action {
            "metadata" => Ok(self.metadata()),
            "list" => {
                let list = call.get("hostlist").unwrap_or_default();
                let hosts = list.split(|c: char| c.is_whitespace() || matches!(c, ',' | ';'));
                Ok(hosts.filter(|host| !host.is_empty()).map(|host| format!("{host}\n")).collect())
            }
            "monitor" | "status" | "validate-all" => (self.check)(&call).map(|()| String::new()),
            _ if !self.actions.contains(&action) => Err(format!("it does not support '{action}'")),
            _ if host.is_empty() => Err("no target node was given".to_owned()),
            _ => (self.act)(&call).map(|()| String::new()),
        }
    }

    fn metadata(&self) -> String {
        let parameter = |(name, about, required): &(&str, &str, bool)| {
            let required = u8::from(*required);
            format!(
                "<parameter name=\"{name}\" required=\"{required}\"><content type=\"string\"/>\
                 <shortdesc lang=\"en\">{about}</shortdesc></parameter>\n"
            )
        };
        let parameters: String = self.parameters.iter().map(parameter).collect();
        let all = self.actions.iter().chain(&["list", "monitor", "status", "metadata"]);
        let actions: String = all.map(|name| format!("<action name=\"{name}\"/>")).collect();
        let Device { name, about, .. } = self;
        format!(
            "<?xml version=\"1.0\"?>\n<resource-agent name=\"{name}\" shortdesc=\"{about}\">\n\
             <longdesc>{about}</longdesc>\n<parameters>\n{parameters}</parameters>\n\
             <actions>{actions}</actions>\n</resource-agent>\n"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::parse;

    fn answer(name: &str, input: &str) -> Result<String, String> {
        DEVICES.iter().find(|device| device.name == name).unwrap().answer(input)
    }

    #[test]
    fn an_operator_is_told_what_to_do() {
        let told = answer("meatware", "action=off\nnodename=n2\n").unwrap_err();
        assert!(told.ends_with("crm node clearstate n2"), "{told}");
        assert_eq!(answer("meatware", "action=list\nhostlist=n1 n2\n").unwrap(), "n1\nn2\n");
        assert_eq!(answer("meatware", "action=monitor\n"), Ok(String::new()));
        // Without a word of the action, fencing is meant.
        assert!(answer("meatware", "nodename=n2\n").is_err());
        assert!(answer("meatware", "action=on\nnodename=n2\n").is_err());
    }

    #[test]
    fn what_fences_nothing_has_to_be_meant() {
        for action in ["monitor", "off"] {
            let ask = |more: &str| answer("null", &format!("action={action}\nnodename=n2\n{more}"));
            assert!(ask("").unwrap_err().contains("fences_nothing=yes"));
            assert_eq!(ask("fences_nothing=yes\n"), Ok(String::new()));
        }
        assert!(answer("suicide", "action=off\nnodename=n2").unwrap_err().contains("watchdog"));
    }

    #[test]
    fn devices_describe_themselves() {
        for device in DEVICES {
            let metadata = parse(&device.metadata());
            assert_eq!(metadata.problems, [""; 0], "{}", device.name);
            assert!(device.actions.iter().all(|action| metadata.has(action)));
            assert_eq!(metadata.parameters.len(), device.parameters.len());
        }
    }
}
