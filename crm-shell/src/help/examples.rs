//! The explanations and examples of statements and daily commands, for `help` and the manual.

use crate::level::Level;

/// Syntax that several commands share, and that has a help topic of its own.
pub(super) struct Topic {
    pub(super) name: &'static str,
    pub(super) about: &'static str,
    pub(super) examples: &'static str,
}

/// The explanation of a statement or a daily command.
pub(super) struct Lesson {
    /// The level, if it is not the top one, and the command.
    name: &'static str,
    pub(super) text: &'static str,
    pub(super) examples: &'static str,
}

/// Each lesson in the file has a line `== NAME`, its text, a line `--`, and its examples.
fn lessons() -> impl Iterator<Item = Lesson> {
    include_str!("lessons.txt").split("== ").filter_map(|section| {
        let (name, rest) = section.split_once('\n')?;
        let (text, examples) = rest.split_once("\n--\n")?;
        Some(Lesson { name, text, examples: examples.trim_end() })
    })
}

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
primitive wiki-ip IPaddr2 params 2: rule #uname eq node1 nic=eth1 params 1: ip=192.0.2.10 nic=eth0",
    },
    Topic {
        name: "check",
        about: "a request that shows whether a service answers; if it does not, the service moves",
        examples: "\
# Request a page at the address of the service.
group site vip web meta check=http://192.0.2.10/health
# Only connect to a port, and allow 30 s without an answer.
group post mail meta check=tcp://127.0.0.1:25 check-timeout=30s
# Run a command, which has to exit with 0.
group store cache meta check-command='redis-cli ping'",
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

/// The lesson for a command, if it has one.
pub(super) fn of(level: Level, command: &str) -> Option<Lesson> {
    let name = format!("{} {command}", level.name());
    lessons().find(|lesson| lesson.name == name.trim_start())
}

/// A topic by its name. `rule` is accepted for `rules`; `set` is a command.
pub(super) fn topic(name: &str) -> Option<&'static Topic> {
    TOPICS.iter().find(|topic| topic.name == name || (name == "rule" && topic.name == "rules"))
}

#[cfg(test)]
mod tests {
    use crm_client::access::FileAccess;
    use crm_language::agents::Installed;
    use crm_language::draft::Checks;
    use crm_language::message::Source;

    use super::*;
    use crate::command::Argument;
    use crate::session::Session;
    use crate::settings::Options;

    /// What the examples refer to.
    fn setting() -> String {
        let primitives =
            "vip web app app1 app2 db db0 db1 db2 drbd fs fs1 fs2 cache mail shop batch vm1 vm2";
        let devices = "ipmi ipmi1 ipmi2 pdu pdu-a pdu-b";

        let mut text = String::from("configure\nnode 1: node1\nnode 2: node2\nnode 3: node3\n");
        text.extend(
            primitives.split(' ').map(|id| format!("primitive {id} ocf:heartbeat:Dummy\n")),
        );
        text.extend(devices.split(' ').map(|id| format!("primitive {id} stonith:fence_dummy\n")));
        text + "clone db-clone db0 meta promotable=true\nclone drbd-clone drbd meta promotable=true\n\
                role reader read xpath:/cib\n"
    }

    fn run(level: &str, examples: &str) {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("cib.xml");
        let empty = "<cib validate-with='pacemaker-3.9' admin_epoch='0' epoch='1' num_updates='0'><configuration>\
                     <crm_config/><nodes/><resources/><constraints/></configuration>\
                     <status><node_state id='1' uname='node1'/></status></cib>";
        std::fs::write(&file, empty).unwrap();
        let examples = examples
            .replace("cluster.crm", &directory.path().join("cluster.crm").to_string_lossy());

        for text in [setting(), format!("{level}\n{examples}")] {
            let options = Options { checks: Checks::Never, ..Options::default() };
            let access = Box::new(FileAccess::new(file.clone()));
            let mut session = Session::new(access, Box::new(Installed::new(&[])), options);

            session.printer.captured = Some(String::new());
            session.run_text(Source { name: None, text: text.clone() });
            assert_eq!(session.finish(), 0, "{text}\n{}", session.printer.captured.unwrap());
        }
    }

    #[test]
    fn every_example_runs() {
        for lesson in lessons() {
            run(lesson.name.split_once(' ').map_or("", |(level, _)| level), lesson.examples);
        }
        for topic in TOPICS {
            run("configure", topic.examples);
        }
    }

    #[test]
    fn every_statement_has_a_lesson_and_help_shows_each() {
        let help = |name: &str| {
            let words: Vec<String> = name.split(' ').map(String::from).collect();
            crate::help::topic(Level::Root, &words).unwrap()
        };
        for lesson in lessons() {
            let text = help(lesson.name);
            assert!(
                text.contains(lesson.text)
                    && text.contains(lesson.examples.lines().last().unwrap())
            );
        }
        for command in Level::Configure.commands() {
            let is_statement = matches!(command.complete, [Argument::Statement(_)]);
            assert!(
                !is_statement || of(Level::Configure, command.name).is_some(),
                "{}",
                command.name
            );
        }

        assert!(help("sets").contains("( fs1 fs2 ) db"));
        assert_eq!(help("configure rule"), help("rules"));
    }
}
