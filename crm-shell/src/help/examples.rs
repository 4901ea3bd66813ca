//! Examples of constraints, rules and resource sets, for `help` and the manual.

use crate::level::Level;

/// Syntax that several commands share, and that has a help topic of its own.
pub(super) struct Topic {
    pub(super) name: &'static str,
    pub(super) about: &'static str,
    pub(super) examples: &'static str,
}

/// Examples for commands of the `configure` level.
const STATEMENTS: &[(&str, &str)] = &[
    (
        "location",
        "\
# Prefer node1. A resource-stickiness above 50 prevents failback.
location web-prefers-node1 web 50: node1
# Never run on node3.
location web-not-node3 web -inf: node3
# Prefer node1 for the promoted instance of a clone.
location db-primary db-clone role=Promoted 100: node1
# Avoid nodes that cannot reach the gateway (see 'help rules').
location web-connected web rule -inf: not_defined pingd or pingd number:lte 0",
    ),
    (
        "colocation",
        "\
# Run app only where vip runs. vip is placed first; if it cannot run, app stops.
colocation app-with-vip inf: app vip
# Mount the file system where DRBD is primary.
colocation fs-with-drbd inf: fs drbd-clone:Promoted
# Never run on the same node.
colocation apart -inf: mail shop
# Prefer the same node, without requiring it (see also 'help sets').
colocation cache-near-web 100: cache web",
    ),
    (
        "order",
        "\
# Start db before app, and stop app before db. Restarting db restarts app.
order db-before-app Mandatory: db app
# Promote DRBD before mounting the file system.
order drbd-before-fs Mandatory: drbd-clone:promote fs:start
# Apply the order only when both are starting or stopping anyway.
order cache-before-web Optional: cache web
# Never start or stop both at the same time (see also 'help sets').
order one-at-a-time Serialize: vm1 vm2",
    ),
    (
        "rsc_ticket",
        "\
# Run web only at the site that holds the ticket 'shop'.
rsc_ticket web-needs-shop shop: web loss-policy=stop
# Demote the database when the site loses the ticket.
rsc_ticket db-needs-shop shop: db-clone:Promoted loss-policy=demote",
    ),
    (
        "fencing_topology",
        "\
# For every node, try ipmi first, then pdu.
fencing_topology ipmi pdu
# A comma joins devices that must all succeed, as for two power supplies.
fencing_topology node1: ipmi1 pdu-a,pdu-b node2: ipmi2 pdu-a,pdu-b",
    ),
];

pub(super) const TOPICS: &[Topic] = &[
    Topic {
        name: "rules",
        about: "conditions on node attributes or the time, in location constraints and attribute sets",
        examples: "\
# Prefer the nodes whose attribute 'rack' is r1.
location web-in-r1 web rule 100: rack eq r1
# Run only on node1 or node2. '#uname' is the node's name.
location db-pair db rule -inf: #uname ne node1 and #uname ne node2
# Use a node attribute as the score.
location web-best-link web rule pingd: defined pingd
# Keep a batch job off node1 during office hours.
location batch-off-hours batch rule -inf: #uname eq node1 and date spec hours=9-16 weekdays=1-5
# Use a different parameter on one node. The set with the higher score wins.
primitive vip IPaddr2 params 2: rule #uname eq node1 nic=eth1 params 1: ip=192.0.2.10 nic=eth0",
    },
    Topic {
        name: "sets",
        about: "constraints on more than two resources",
        examples: "\
# Start fs, then db, then app; stop in reverse.
order stack Mandatory: fs db app
# Parentheses: start fs1 and fs2 in parallel, and db after both.
order disks-before-db Mandatory: ( fs1 fs2 ) db
# Brackets: start app as soon as either database runs.
order any-db-before-app Mandatory: [ db1 db2 ] app
# Run app1 and app2 with vip, without making them depend on each other.
colocation apps-with-vip inf: ( app1 app2 ) vip
# Braces: one location constraint for several resources.
location not-on-node3 { db app } -inf: node3",
    },
];

/// The examples for a command, if it has any.
pub(super) fn of(level: Level, command: &str) -> Option<&'static str> {
    let found = STATEMENTS.iter().find(|(name, _)| level == Level::Configure && *name == command);
    found.map(|(_, examples)| *examples)
}

/// A topic by its name. `rule` is accepted for `rules`; `set` is a command.
pub(super) fn topic(name: &str) -> Option<&'static Topic> {
    TOPICS.iter().find(|topic| topic.name == name || (name == "rule" && topic.name == "rules"))
}

#[cfg(test)]
mod tests {
    use crm_language::{NoWorld, Notes, parse, words};

    use super::*;

    #[test]
    fn every_example_is_valid_syntax() {
        let all = STATEMENTS.iter().map(|(_, text)| *text).chain(TOPICS.iter().map(|t| t.examples));
        for line in all.flat_map(str::lines).filter(|line| !line.starts_with('#')) {
            let (words, notes) = (words(line, 0).unwrap(), Notes::default());
            if let Err(fault) = parse(&words, &NoWorld, &notes) {
                panic!("{line}: {}", fault.message);
            }
        }
    }

    #[test]
    fn help_shows_the_examples() {
        let help = |words: &[&str]| {
            let words: Vec<String> = words.iter().map(ToString::to_string).collect();
            crate::help::topic(Level::Root, &words).unwrap()
        };
        for (name, examples) in STATEMENTS {
            assert!(help(&["configure", name]).contains(examples.lines().last().unwrap()));
        }
        assert!(help(&["sets"]).contains("( fs1 fs2 ) db"));
        assert_eq!(help(&["configure", "rule"]), help(&["rules"]));
    }
}
