//! What is asked: devices, made at random from a seed, and those that somebody has had trouble with.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// One request to one device.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Case {
    /// Without its class.
    pub agent: String,
    pub params: BTreeMap<String, String>,
    /// `on`, `off` or `reboot`.
    pub action: String,
    pub host: String,
}

/// What the fencer did with it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    /// What the agent was asked, in order, as `name=value` in the order of names.
    pub asked: Vec<Vec<String>>,
    pub success: bool,
}

/// The agent, its parameters, the action and the host that is meant.
type Remembered =
    (&'static str, &'static [(&'static str, &'static str)], &'static str, &'static str);

/// Devices as they were when something went wrong with them.
const REMEMBERED: &[Remembered] = &[
    ("fence_t_both", &[("plug", "1"), ("pcmk_host_list", "node1")], "reboot", "node1"),
    ("fence_t_both", &[("port", "1"), ("pcmk_host_list", "node1")], "off", "node1"),
    ("fence_t_both", &[("port", "1"), ("plug", "2"), ("pcmk_host_list", "node1")], "off", "node1"),
    ("fence_t_both", &[("pcmk_host_list", "NODE1")], "off", "node1"),
    ("fence_t_both", &[("pcmk_host_map", r"node1:My\ VM")], "off", "node1"),
    (
        "fence_t_both",
        &[("pcmk_host_argument", "ip"), ("ip", "::1"), ("pcmk_host_list", "node1")],
        "off",
        "node1",
    ),
    ("external/t", &[("hostlist", "node1"), ("pcmk_host_map", "node1:1")], "reboot", "node1"),
];

/// Numbers that look random and are always the same.
struct Dice(u64);

impl Dice {
    fn below(&mut self, sides: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        usize::try_from(self.0 >> 33).unwrap_or(0) % sides
    }

    fn one_of<'a>(&mut self, words: &[&'a str]) -> &'a str {
        words[self.below(words.len())]
    }
}

/// The remembered ones and `count` others.
pub fn cases(seed: u64, count: usize) -> Vec<Case> {
    let remembered = REMEMBERED.iter().map(|(agent, params, action, host)| Case {
        agent: (*agent).to_owned(),
        params: params.iter().map(|(n, v)| ((*n).to_owned(), (*v).to_owned())).collect(),
        action: (*action).to_owned(),
        host: (*host).to_owned(),
    });
    let mut dice = Dice(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1);
    remembered.chain((0..count).map(|_| random(&mut dice))).collect()
}

/// Left out are values that differ on purpose (docs/reference/fencing.md).
const PARAMETERS: &[(&str, &[&str])] = &[
    ("ip", &["10.0.0.1"]),
    ("passwd", &["a=b", "with blanks"]),
    ("plug", &["7"]),
    ("port", &["8"]),
    ("nodename", &["other"]),
    ("knows", &["node1", "node2 vm1", "7 8", "NODE1"]),
    ("refuses", &["list", "status", "reboot off", "list status"]),
    ("action", &["off", "reboot", "cut"]),
    ("provides", &["unfencing"]),
    ("crm_feature_set", &["3.16.2"]),
    ("pcmk_host_list", &["node1", "node1 node2", "node1,node2;NODE3", "node9"]),
    ("pcmk_host_map", &["node1:vm1", "node1=vm1;node2=7", r"node1:My\ VM node2:vm2", "NODE1:1"]),
    ("pcmk_host_check", &["static-list", "dynamic-list", "status", "none"]),
    ("pcmk_host_argument", &["port", "plug", "vm", "none", "nodename"]),
    ("pcmk_reboot_action", &["off", "cycle", "reboot"]),
    ("pcmk_off_action", &["cut", "off"]),
    ("pcmk_on_action", &["join"]),
    ("pcmk_list_action", &["list"]),
    ("pcmk_status_action", &["status"]),
    ("pcmk_off_retries", &["1", "3", "0"]),
    ("pcmk_reboot_retries", &["1", "2"]),
    ("pcmk_reboot_timeout", &["900", "900s"]),
    ("pcmk_action_limit", &["-1", "2"]),
];

fn random(dice: &mut Dice) -> Case {
    let agents = ["both", "port", "plug", "bare", "noreboot", "nolist", "trusted", "noon"];
    match dice.below(8) == 0 {
        true => device(dice, "external/t"),
        false => {
            let agent = format!("fence_t_{}", dice.one_of(&agents));
            device(dice, &agent)
        }
    }
}

/// Devices of an agent that takes these parameters, beside those that are for the fencer.
pub fn cases_of(agent: &str, names: &[String], seed: u64, count: usize) -> Vec<Case> {
    let salt = agent.bytes().fold(seed, |salt, byte| salt.wrapping_mul(31) + u64::from(byte));
    let mut dice = Dice(salt.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1);
    let one = |_| {
        let mut case = device(&mut dice, agent);
        // What the stand-in would take for something else, or the fencer.
        let taken = ["action", "nodename", "plug", "port", "hostlist"];
        for name in names.iter().filter(|name| !taken.contains(&&***name)) {
            // A plug-in that lacks one is not even asked by cluster-glue.
            if !agent.starts_with("fence_") || dice.below(4) == 0 {
                case.params.insert(name.clone(), format!("x{}", dice.below(9)));
            }
        }
        case
    };
    (0..count).map(one).collect()
}

fn device(dice: &mut Dice, agent: &str) -> Case {
    let plugin = !agent.starts_with("fence_");
    let mut params = BTreeMap::new();
    for (name, values) in PARAMETERS {
        if dice.below(5) == 0 {
            params.insert((*name).to_owned(), dice.one_of(values).to_owned());
        }
    }
    if !params.contains_key("pcmk_host_check") {
        params.retain(|name, value| name != "refuses" || !value.contains("list"));
    }
    if plugin {
        params.retain(|name, value| {
            let other_words = ["cut", "cycle", "join"].contains(&&**value);
            !other_words && !matches!(&**name, "refuses" | "knows" | "nodename")
        });
        params.insert("hostlist".to_owned(), dice.one_of(&["node1 node2", "vm1"]).to_owned());
    }
    let action = dice.one_of(&["reboot", "reboot", "off", "on"]).to_owned();
    let host = dice.one_of(&["node1", "node1", "node2", "Node1", "node3"]).to_owned();
    Case { agent: agent.to_owned(), params, action, host }
}
