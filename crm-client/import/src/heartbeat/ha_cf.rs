//! `ha.cf`: nodes, media, timing, ping nodes and STONITH.

use super::statements;
use crate::account::{Account, At, Concern};
use crate::cluster::{TOKENS, is_host_name, is_same_host};
use crate::config::{Primitive, Statement, other_hosts_rule, quote};
use crate::{Import, Input, Machine, Refusal};

/// The default of `deadtime`, in milliseconds.
pub const DEADTIME: u64 = 30_000;

const TRANSLATED: &str = "node ucast ucast6 bcast udp mcast mcast6 rds serial deadtime deadping initdead auto_failback nice_failback ping ping6 \
    ping_group hbaping respawn failfast stonith stonith_host watchdog crm pacemaker logfile autojoin";
const WITHOUT_EFFECT: &[(&str, &str)] = &[
    ("keepalive warntime", "it is derived from the failure detection time"),
    (
        "debugfile logfacility use_logd debug syslogmsgfmt log_badpack conn_logd_time",
        "the daemon has one log",
    ),
    ("udpport", "the cluster uses UDP port 5405"),
    ("baud hopfudge", "serial lines are not used"),
    ("apiauth", "the group haclient and ACLs control access"),
    (
        "compression compression_threshold traditional_compression msgfmt realtime rtprio coredumps uuidfrom gen_method \
         normalpoll memreserve max_rexmit_delay quorum_server cluster env pengine_managed_by_crmd crmd_spawns_pengine",
        "it concerns heartbeat's own processes",
    ),
];

/// The parameters of STONITH plug-ins, in the order in which `ha.cf` gives their values.
const PLUGINS: &[(&str, &str)] = &[
    ("apcmaster baytech", "ipaddr login password"),
    ("apcmastersnmp wti_mpc", "ipaddr port community"),
    ("apcsmart rcd_serial", "ttydev hostlist"),
    ("bladehpi", "addr login password soft_reset"),
    ("cyclades", "ipaddr login serialport"),
    ("drac3", "host login password"),
    ("ibmhmc", "ipaddr managedsyspat password"),
    ("ipmilan", "hostname ipaddr port auth priv login password reset_method"),
    ("nw_rpc100s", "ttydev hostlist"),
    ("rps10", "serial_to_targets"),
    ("wti_nps", "ipaddr password"),
    ("meatware null ssh external/ssh", "hostlist"),
    ("suicide", ""),
    ("external/ipmi", "hostname ipaddr userid passwd interface"),
    ("external/ibmrsa", "hostname ipaddr userid passwd type"),
    ("external/ibmrsa-telnet", "nodename ip_address username password"),
    (
        "external/riloe",
        "hostlist ilo_hostname ilo_user ilo_password ilo_can_reset ilo_protocol ilo_powerdown_method",
    ),
    ("external/drac5", "hostname ipaddr userid"),
    ("external/rackpdu", "pduip community hostlist"),
    ("external/xen0", "hostlist dom0"),
    ("external/libvirt", "hostlist hypervisor_uri"),
    ("external/sbd", "sbd_device"),
];

fn has_word(list: &str, word: &str) -> bool {
    list.split_whitespace().any(|known| known.eq_ignore_ascii_case(word))
}

pub fn is_directive(word: &str) -> bool {
    // Hosts are called "cluster" or "debug" too, and then begin lines of haresources.
    has_word(TRANSLATED, word) || has_word("keepalive warntime udpport logfacility", word)
}

pub fn truth(word: &str) -> Option<bool> {
    let is_false = has_word("off no false n 0", word).then_some(false);
    has_word("on yes true y 1", word).then_some(true).or(is_false)
}

/// A `ping` line, or a `ping_group`, whose hosts count as one.
pub struct Ping {
    pub group: Option<String>,
    pub hosts: Vec<String>,
    pub at: At,
}

/// What the rest of the translation needs of `ha.cf`.
#[derive(Default)]
pub struct HaCf {
    pub uses_cib: Option<At>,
    pub fails_back: bool,
    pub pings: Vec<Ping>,
    pub ipfail: Option<At>,
    pub has_stonith: bool,
    /// The silence after which a node is dead, in milliseconds.
    pub deadtime: u64,
    /// The same for ping nodes, if it differs.
    deadping: Option<u64>,
    respawned: Vec<(Vec<String>, At)>,
}

/// Accounts for the `ucast` lines of another host's copy, which name the first host.
pub fn note_unicast(copy: &Input, account: &mut Account) {
    for words in
        statements(&copy.name, copy.text.as_str()).iter().filter(|words| words[0].0 == "ucast")
    {
        account.translated(
            &words[0].1,
            "a link, on which each node uses its address on that interface",
        );
    }
}

impl HaCf {
    pub fn read(
        input: &Input,
        machine: &dyn Machine,
        import: &mut Import,
    ) -> Result<Self, Refusal> {
        let mut own = Self { fails_back: true, deadtime: DEADTIME, ..Self::default() };
        let (mut has_medium, mut joins_any) = (false, false);
        let (mut initdead, mut fencers) = (None, Vec::new());
        for statement in statements(&input.name, input.text.as_str()) {
            let (at, keyword) = (&statement[0].1, statement[0].0.to_lowercase());
            let words: Vec<&str> = statement[1..].iter().map(|(word, _)| *word).collect();
            let Some(&first) = words.first() else {
                return Err(at.refuse(format!("\"{keyword}\" needs a value")));
            };
            let Import { account, cluster, .. } = import;
            match &*keyword {
                "node" => {
                    if let Some(name) = words.iter().find(|name| !is_host_name(name)) {
                        return Err(at.refuse(format!("\"{name}\" is not a host name")));
                    }
                    words.iter().for_each(|name| _ = cluster.node(&name.to_lowercase()));
                    account.translated(at, "nodelist");
                }
                "ucast" | "ucast6" | "bcast" | "udp" | "mcast" | "mcast6" | "rds" => {
                    has_medium = true;
                    let devices =
                        if matches!(&*keyword, "bcast" | "udp") { &words[..] } else { &words[..1] };
                    for device in devices {
                        if !cluster.interfaces.iter().any(|known| known == device) {
                            cluster.interfaces.push((*device).to_owned());
                        }
                    }
                    account.translated(
                        at,
                        "a link, on which each node uses its address on that interface",
                    );
                }
                "serial" => {
                    has_medium = true;
                    account.matters(at, Concern::Behaviour, "serial lines are not supported, so this path is lost; add a second network link");
                }
                "deadtime" | "deadping" | "initdead" if milliseconds(first).is_none() => {
                    return Err(at.refuse(format!("\"{first}\" is not a time")));
                }
                "deadtime" => {
                    own.deadtime = milliseconds(first).unwrap_or_default();
                    account.translated(at, "totem.token, unless --profile is given");
                    if !TOKENS.contains(&own.deadtime) {
                        account.matters(
                            at,
                            Concern::Behaviour,
                            "the failure timeout is limited to between 0.1 and 600 s",
                        );
                    }
                }
                "deadping" => {
                    own.deadping = milliseconds(first);
                    account.translated(at, "dampen of the ping resources");
                }
                "initdead" => {
                    initdead = milliseconds(first);
                    account.translated(at, "dc-deadtime");
                }
                "auto_failback" | "nice_failback" => {
                    let value =
                        truth(first).or(first.eq_ignore_ascii_case("legacy").then_some(true));
                    let value = value
                        .ok_or_else(|| at.refuse(format!("\"{first}\" is neither on nor off")))?;
                    own.fails_back = value == (keyword == "auto_failback");
                    account.translated(at, "the stickiness of the groups");
                }
                "ping" | "ping6" | "ping_group" => {
                    let group = (keyword == "ping_group").then(|| first.to_owned());
                    let hosts = words[usize::from(group.is_some())..]
                        .iter()
                        .map(|word| (*word).to_owned())
                        .collect();
                    own.pings.push(Ping { group, hosts, at: at.clone() });
                }
                "hbaping" => account.matters(
                    at,
                    Concern::Failover,
                    "Fibre Channel adapters are not pinged; use an ocf:crm:check",
                ),
                "respawn" | "failfast" => match words.get(1) {
                    Some(program) if program.ends_with("ipfail") => own.ipfail = Some(at.clone()),
                    Some(_) => own
                        .respawned
                        .push((words.iter().map(|word| (*word).to_owned()).collect(), at.clone())),
                    None => return Err(at.refuse("it needs a user and a program")),
                },
                "stonith" | "stonith_host" => {
                    own.has_stonith = true;
                    fencers.push((if keyword == "stonith" { "*" } else { first }, at.clone()));
                    stonith(&keyword, &words, at, machine, import)?;
                }
                "watchdog" => account.matters(
                    at,
                    Concern::Behaviour,
                    "the watchdog is not armed; 'crm sbd' sets it up",
                ),
                "crm" | "pacemaker" => {
                    own.uses_cib = (truth(first) != Some(false)).then(|| at.clone());
                    account.translated(at, "selects which file has the resources");
                }
                "logfile" => {
                    cluster.logfile = Some(first.to_owned());
                    account.translated(at, "logging.logfile");
                }
                "autojoin" if first == "none" => {
                    account.no_effect(at, "only listed nodes are members")
                }
                "autojoin" => {
                    joins_any = true;
                    account.changed(at, "new nodes join with 'crm cluster join'");
                }
                _ => match WITHOUT_EFFECT.iter().find(|(list, _)| has_word(list, &keyword)) {
                    Some((_, why)) => account.no_effect(at, why),
                    None => {
                        return Err(at.refuse(format!(
                            "heartbeat does not know \"{keyword}\", and does not start"
                        )));
                    }
                },
            }
            statement
                .iter()
                .filter(|(_, line)| line != at)
                .for_each(|(_, line)| import.account.translated(line, "continues the line above"));
        }
        let start = At::new(&input.name, 1);
        if import.cluster.nodes.is_empty() && !joins_any {
            return Err(start.refuse("there is no \"node\" line, so heartbeat does not start"));
        }
        if !has_medium {
            return Err(start.refuse(
                "there is no bcast, mcast, ucast or serial line, so heartbeat does not start",
            ));
        }
        let wait = initdead.unwrap_or(match own.deadtime {
            ..6000 => 12_000,
            6000..=10_000 => 2 * own.deadtime,
            longer => longer,
        });
        import.config.properties.set("dc-deadtime", format!("{wait}ms"));
        for node in import.cluster.names() {
            let is_covered =
                fencers.iter().any(|(host, _)| *host == "*" || is_same_host(host, &node));
            if let Some((_, at)) = fencers.first().filter(|_| !is_covered) {
                let text = format!(
                    "no line lets {node} reset its peer. heartbeat took over all the same, but the cluster waits for \
                     fencing; add a device that {node} can use"
                );
                import.account.matters(at, Concern::Failover, text);
            }
        }
        Ok(own)
    }

    /// Translates the programs that heartbeat keeps running, and accounts for ping nodes that nothing has used.
    pub fn add_daemons(&self, Import { account, config, .. }: &mut Import) {
        let mut uses_pings = self.ipfail.is_some() && self.uses_cib.is_none();
        if let Some(at) = self.ipfail.as_ref().filter(|_| !uses_pings) {
            account.ignored(at, "ipfail does not work together with a CIB");
        }
        for (words, at) in &self.respawned {
            let option =
                |name: &str| words.windows(2).find(|pair| pair[0] == name).map(|pair| &*pair[1]);
            match words[1].rsplit('/').next().unwrap_or_default() {
                "dopd" => account.matters(
                    at,
                    Concern::Failover,
                    "without dopd, DRBD cannot outdate its peer and refuses the promotion; replace DRBD's outdate-peer handler with crm-fence-peer and crm-unfence-peer",
                ),
                "mgmtd" | "hbagent" | "cibmon" | "ccm" | "evmsd" => {
                    account.no_effect(at, "it belongs to heartbeat")
                }
                "pingd" if self.pings.is_empty() => account.ignored(at, "there are no ping nodes"),
                "pingd" => {
                    let mut ping =
                        Primitive::new(&config.claim("ping"), "ocf:crm:ping").monitored("5s");
                    let hosts: Vec<_> =
                        self.pings.iter().flat_map(|ping| ping.hosts.clone()).collect();
                    ping.params.set("host_list", hosts.join(" "));
                    for (name, flag) in [("name", "-a"), ("multiplier", "-m"), ("dampen", "-d")] {
                        ping.params.set_some(name, option(flag));
                    }
                    account.translated(at, &ping.id);
                    self.pings.iter().for_each(|it| account.translated(&it.at, &ping.id));
                    for group in self.pings.iter().filter(|it| it.group.is_some()) {
                        account.changed(&group.at, "each of its hosts counts");
                    }
                    config.add_clone(ping, &[]);
                    uses_pings = true;
                }
                name => {
                    let mut daemon = Primitive::new(&config.claim(name), "ocf:heartbeat:anything")
                        .monitored("10s");
                    daemon.params.set("binfile", &words[1]);
                    daemon.params.set_some("cmdline_options", Some(words[2..].join(" ")));
                    daemon.params.set("user", &words[0]);
                    account.matters(
                        at,
                        Concern::Behaviour,
                        format!(
                            "{} runs it on every node, but heartbeat's client API is gone",
                            daemon.id
                        ),
                    );
                    config.add_clone(daemon, &[]);
                }
            }
        }
        for Ping { hosts, at, .. } in self.pings.iter().filter(|_| !uses_pings) {
            let users = config.statements.iter_mut().filter_map(|statement| match statement {
                Statement::Primitive(it) if it.agent == "ocf:crm:ping" => Some(it),
                _ => None,
            });
            match users.into_iter().next() {
                Some(ping) => {
                    let known = ping.params.get("host_list").unwrap_or_default().split_whitespace().map(str::to_owned);
                    let all: std::collections::BTreeSet<_> = known.chain(hosts.clone()).collect();
                    ping.params.set("host_list", Vec::from_iter(all).join(" "));
                    account.translated(at, &ping.id);
                }
                None => account.ignored(at, "a ping node moves nothing unless ipfail or pingd is started with a respawn line"),
            }
        }
        // A ping node counted until it had been silent for so long.
        let silence = self.deadping.unwrap_or(self.deadtime);
        for statement in config.statements.iter_mut().filter(|_| !self.pings.is_empty()) {
            if let Statement::Primitive(ping) = statement
                && ping.agent == "ocf:crm:ping"
            {
                let own = ping.params.get("dampen").unwrap_or("0");
                let own = milliseconds(own).or(milliseconds(own.trim_end_matches('s')));
                if let Some(own) = own {
                    ping.params.set("dampen", format!("{}s", (own + silence).div_ceil(1000)));
                }
            }
        }
    }
}

fn milliseconds(text: &str) -> Option<u64> {
    let (number, factor) = text.strip_suffix("ms").map_or((text, 1000.0), |number| (number, 1.0));
    number
        .parse::<f64>()
        .ok()
        .filter(|number| (0.0..1e9).contains(number))
        .map(|number| (number * factor) as u64)
}

fn stonith(
    keyword: &str,
    words: &[&str],
    at: &At,
    machine: &dyn Machine,
    import: &mut Import,
) -> Result<(), Refusal> {
    let (host, kind, text) = match (keyword, words) {
        ("stonith_host", [host, kind, rest @ ..]) => (*host, *kind, Some(rest.join(" "))),
        ("stonith", [kind, file]) => ("*", *kind, machine.read(file)),
        _ => return Err(at.refuse("it needs a device type and its arguments")),
    };
    if !kind.chars().all(|c| c.is_ascii_alphanumeric() || "/_.-".contains(c)) {
        return Err(at.refuse(format!("\"{kind}\" is not a STONITH plug-in")));
    }
    let Import { account, config, .. } = import;
    let name = kind.rsplit('/').next().unwrap_or(kind);
    let mut device =
        Primitive::new(&config.claim(&format!("fence-{name}")), &format!("stonith:{kind}"))
            .monitored("600s");
    let names = PLUGINS
        .iter()
        .find(|(kinds, _)| has_word(kinds, kind))
        .map(|(_, names)| names.split_whitespace());
    // An external plug-in may be given a file, and such a file may have lines NAME=VALUE.
    let text = text.map(|text| {
        if text.starts_with('/') && kind.starts_with("external") {
            machine.read(&text).unwrap_or(text)
        } else {
            text
        }
    });
    let values: Option<Vec<_>> = text
        .as_deref()
        .map(|text| statements("", text).into_iter().flatten().map(|(word, _)| word).collect());
    match (names, values) {
        (_, Some(values)) if !values.is_empty() && values.iter().all(|value| value.contains('=')) => {
            values.iter().filter_map(|value| value.split_once('=')).for_each(|(name, value)| device.params.set(&crate::config::identifier(name), value));
        }
        (Some(names), Some(values)) => {
            let names: Vec<_> = names.collect();
            for (position, name) in names.iter().enumerate() {
                let end = if position + 1 == names.len() { values.len() } else { position + 1 };
                device.params.set_some(name, values.get(position..end).map(|values| values.join(" ")));
            }
        }
        _ => account.matters(at, Concern::Failover, format!("its arguments cannot be translated, so fencing fails and no node takes over; set the parameters that 'crm ra info stonith:{kind}' lists")),
    }
    account.translated(at, &device.id);
    let id = config.add(device);
    if host != "*" {
        let rule = other_hosts_rule(&[quote(&host.to_lowercase())]);
        config.constrain("location", &format!("{id}-on-{host}"), format!("{id} rule -inf: {rule}"));
    }
    Ok(())
}
