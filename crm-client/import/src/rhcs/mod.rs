//! The `cluster.conf` of RHCS: cman's membership and quorum here, fencing and rgmanager's services in the submodules.

use roxmltree::Node;

use crate::account::{Concern, Fate};
use crate::cluster::{Cluster, TOKENS, is_host_name};
use crate::xml::{self, Ledger, elements, path, tag};
use crate::{Import, Input, Machine, Options, Refusal};

mod agents;
mod fencing;
mod options;
mod placement;
mod servers;
mod services;
#[cfg(test)]
mod tests;
mod tree;

/// cman's `token`, in milliseconds.
const TOKEN: u32 = 10_000;

fn is_true(value: Option<&str>) -> bool {
    value.is_some_and(|text| {
        ["1", "yes", "on", "true"].iter().any(|word| word.eq_ignore_ascii_case(text))
    })
}

fn number(value: Option<&str>) -> Option<u32> {
    value?.trim().parse().ok()
}

pub fn translate(
    inputs: &[Input],
    options: &Options,
    machine: &dyn Machine,
    import: &mut Import,
) -> Result<(), Refusal> {
    let input = &inputs[0];
    if let Some(second) = inputs.get(1) {
        return Err(crate::account::At::new(&second.name, 1)
            .refuse("all nodes have the same cluster.conf; give only one"));
    }
    let document = xml::parse(input)?;
    let root = document.root_element();
    let Import { account, cluster, config, advice, .. } = import;
    let ledger = &mut Ledger::new(input, account);
    cluster.name = root.attribute("name").map(crate::config::identifier).unwrap_or_default();
    ledger.translated(root, "totem.cluster_name");
    nodes(root, ledger, cluster)?;
    if cluster.nodes.is_empty() {
        ledger.mistake(
            root,
            "the file names no node, so cman does not start with it; --nodes supplies them",
        );
        options.nodes.iter().for_each(|(name, _)| _ = cluster.node(name));
    }
    // cman needs no meeting of all nodes before one of two has quorum.
    cluster.starts_alone = true;
    config.properties.set("stonith-enabled", true);
    config.properties.set("no-quorum-policy", "stop");
    for section in elements(root) {
        match tag(section) {
            "cman" => cman(section, ledger, cluster),
            "totem" => {
                let known = ["consensus", "rrp_mode", "netmtu"].into_iter();
                let given = known
                    .filter_map(|key| Some((key.to_owned(), section.attribute(key)?.to_owned())));
                cluster
                    .totem
                    .extend(given.filter(|(_, value)| is_host_name(value) && value != "none"));
                ledger.rest(
                    section,
                    Fate::Translated,
                    "totem; the other timeouts are derived from token",
                );
            }
            "fence_daemon" => {
                config.properties.set_some(
                    "startup-fencing",
                    is_true(section.attribute("clean_start")).then_some(false),
                );
                let delay = number(section.attribute("post_join_delay"));
                config
                    .properties
                    .set_some("dc-deadtime", delay.map(|seconds| format!("{}s", seconds.max(20))));
                ledger.translated(section, "startup-fencing and dc-deadtime");
                if number(section.attribute("post_fail_delay")).is_some_and(|seconds| seconds > 0) {
                    ledger.translated(section, "pcmk_delay_base of each device");
                }
            }
            "quorumd" => quorum_disk(section, ledger, cluster),
            "logging" => ledger.rest(section, Fate::NoEffect, "the daemon has one log"),
            "dlm" | "gfs_controld" | "group" | "clvmd" | "fence_xvmd" | "uidgid" => {
                ledger.rest(section, Fate::NoEffect, "it configures a daemon of RHCS");
            }
            _ => {}
        }
    }
    let is_redirected = fencing::translate(root, ledger, config, cluster);
    if is_redirected {
        advice.push("fence_pcmk shows that Pacemaker has the services and fence devices: load its CIB with 'crm configure load'.".into());
    }
    for manager in path(root, &["rm"]) {
        services::translate(manager, ledger, config, cluster, machine, advice)?;
    }
    let setting = |section, name| {
        let element = *path(root, &[section]).first()?;
        Some((element, number(element.attribute(name))?))
    };
    // The cman of RHEL 4 had no token, but a timeout in seconds.
    let older =
        setting("cman", "deadnode_timeout").map(|(it, seconds)| (it, seconds.saturating_mul(1000)));
    let (element, token) = setting("totem", "token").or(older).unwrap_or((root, TOKEN));
    if !TOKENS.contains(&token.into()) {
        ledger.matters(
            element,
            Concern::Behaviour,
            "the failure timeout is limited to between 0.1 and 600 s",
        );
    }
    advice.push(cluster.keep_failure_timeout(token.into()));
    ledger.rest(root, Fate::Ignored, "RHCS does not read it");
    Ok(())
}

fn nodes(
    root: Node<'_, '_>,
    ledger: &mut Ledger<'_>,
    cluster: &mut Cluster,
) -> Result<(), Refusal> {
    let mut ids = Vec::new();
    path(root, &["clusternodes"]).into_iter().for_each(|list| ledger.translated(list, "nodelist"));
    for element in path(root, &["clusternodes", "clusternode"]) {
        let name = element.attribute("name").filter(|name| is_host_name(name));
        let name = name.ok_or_else(|| ledger.at(element).refuse("the node has no valid name"))?;
        if cluster.nodes.iter().any(|node| node.name == name) {
            return Err(ledger
                .at(element)
                .refuse(format!("the node {name} is listed twice, so cman does not start")));
        }
        let mut node = crate::cluster::Node::new(name);
        node.votes = number(element.attribute("votes")).unwrap_or(1);
        node.addresses.push(name.to_owned());
        for alternative in path(element, &["altname"]) {
            node.addresses.extend(
                alternative.attribute("name").filter(|name| is_host_name(name)).map(str::to_owned),
            );
            ledger.translated(alternative, "ring1_addr");
        }
        path(element, &["multicast"])
            .into_iter()
            .for_each(|it| ledger.record(it, Fate::NoEffect, "the nodes use unicast"));
        cluster.nodes.push(node);
        ledger.translated(element, "nodelist");
        if let Some(id) = element.attribute("nodeid") {
            if ids.contains(&id) {
                ledger.mistake(
                    element,
                    format!("nodeid {id} is used twice; the nodes are numbered anew"),
                );
            }
            ids.push(id);
        }
    }
    Ok(())
}

fn cman(section: Node<'_, '_>, ledger: &mut Ledger<'_>, cluster: &Cluster) {
    ledger.translated(section, "quorum");
    let votes = cluster.nodes.iter().fold(0_u32, |sum, node| sum.saturating_add(node.votes));
    let has_disk =
        section.parent_element().is_some_and(|root| !path(root, &["quorumd"]).is_empty());
    if is_true(section.attribute("two_node")) {
        if cluster.nodes.len() != 2 {
            ledger.mistake(section, "two_node needs exactly two nodes");
        }
    } else if !has_disk
        && number(section.attribute("expected_votes")).is_some_and(|expected| expected != votes)
    {
        ledger.changed(section, format!("expected_votes is the sum of the nodes' votes, {votes}"));
    }
    if !has_disk
        && !is_true(section.attribute("two_node"))
        && cluster.nodes.len() == 2
        && votes == 2
    {
        ledger.mistake(section, "without two_node or a quorum disk, the loss of either node stopped all services; now the survivor fences the other and continues");
    }
    ledger.rest(section, Fate::NoEffect, "the nodes use unicast");
}

fn quorum_disk(section: Node<'_, '_>, ledger: &mut Ledger<'_>, cluster: &mut Cluster) {
    let is_plain = |path: &&str| !path.contains(|c: char| c.is_whitespace() || "#{}".contains(c));
    let device =
        section.attribute("device").filter(is_plain).unwrap_or("/dev/disk/by-id/QUORUM-DISK");
    let interval = number(section.attribute("interval")).unwrap_or(1).saturating_mul(1000);
    let tko = number(section.attribute("tko")).unwrap_or(10);
    let lines = &mut cluster.quorum_device;
    *lines = vec!["model: disk".into()];
    lines.extend(
        number(section.attribute("votes")).map(|votes| format!("votes: {votes}")).or_else(|| {
            (cluster.nodes.len() > 2).then(|| format!("votes: {}", cluster.nodes.len() - 1))
        }),
    );
    lines.extend([
        "disk {".into(),
        format!("    device: {device}"),
        format!("    interval: {interval}"),
        format!("    tko: {tko}"),
        "}".into(),
    ]);
    let by_label = if section.has_attribute("device") {
        ""
    } else {
        "put its path in cluster.conf in place of the label, and "
    };
    ledger.matters(section, Concern::Behaviour, format!("the quorum disk has no vote until its section quorum.device is in cluster.conf; {by_label}format it with 'crm mkqdisk' once qdiskd has stopped everywhere"));
    let mut tests = Vec::new();
    for heuristic in path(section, &["heuristic"]) {
        match heuristic
            .attribute("program")
            .filter(|program| !program.contains(['"', '#', '\n', '\\']))
        {
            Some(program) => {
                tests.push((program, u64::from(number(heuristic.attribute("score")).unwrap_or(1))));
                ledger.matters(
                    heuristic,
                    Concern::Failover,
                    "a node that fails its heuristics loses the disk's vote, but does not reboot, so its services \
                     stay; to move them, add an ocf:crm:check and a location rule",
                );
            }
            None => ledger.matters(
                heuristic,
                Concern::Failover,
                "left out: put the command in a script, and add that to quorum.device.heuristics",
            ),
        }
    }
    if tests.is_empty() {
        return;
    }
    let total: u64 = tests.iter().map(|(_, score)| score).sum();
    let needed = number(section.attribute("min_score"))
        .filter(|score| *score > 0)
        .map_or(total.div_ceil(2), u64::from);
    let sum: String =
        tests.iter().map(|(program, score)| format!("({program}) && s=$((s+{score})); ")).collect();
    let command = format!("    exec_score: /bin/sh -c \"s=0; {sum}test $s -ge {needed}\"");
    lines.extend(["heuristics {".into(), "    mode: on".into(), command, "}".into()]);
}
