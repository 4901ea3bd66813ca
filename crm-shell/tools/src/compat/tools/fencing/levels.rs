//! Fencing levels: which devices are tried for a node, in which order.

use crm_core::cib::Element;
use crm_core::cib::attributes::xml_id;

use super::super::{Done, Failure, Run};
use super::{NAME, number};
use crate::exit::Exit;

/// `--register-level`. As in Pacemaker, the devices are added to those that the level has.
pub(super) fn register(run: &mut Run<'_>, target: &str) -> Done {
    let index = index(run, "register", target)?;
    let added: Vec<String> = run.options.values("device").map(str::to_string).collect();
    let whom = whom(target);
    run.until_current(|run| {
        let cib = run.cib()?;
        let mut changed = cib.clone();
        let topology = changed.child_or_insert("configuration").child_or_insert("fencing-topology");
        let known = topology.children().filter(|level| is(level, &whom, index));
        let known = known.filter_map(|level| level.attr("devices")).flat_map(|ids| ids.split(','));
        let mut devices: Vec<&str> = Vec::new();
        for id in known.chain(added.iter().map(String::as_str)) {
            if !devices.contains(&id) {
                devices.push(id);
            }
        }
        let devices = devices.join(",");
        topology.retain(|level| !is(level, &whom, index));
        if !devices.is_empty() {
            let id = xml_id(&format!("fencing-{target}-{index}"));
            let mut level = Element::new("fencing-level").with("id", id);
            whom.iter().for_each(|(name, value)| level.set_attr(name, value));
            topology.push(level.with("index", index.to_string()).with("devices", &devices));
        }
        run.commit(&cib, &changed, &format!("{NAME} --register-level {target}"))
    })?;
    Ok(Exit::OK)
}

/// `--deregister-level`; a level that there is not is no error.
pub(super) fn deregister(run: &mut Run<'_>, target: &str) -> Done {
    let (index, whom) = (index(run, "unregister", target)?, whom(target));
    run.until_current(|run| {
        let cib = run.cib()?;
        let mut changed = cib.clone();
        let configuration = changed.child_or_insert("configuration");
        if let Some(topology) = configuration.child_mut("fencing-topology") {
            topology.retain(|level| !is(level, &whom, index));
        }
        // To the shell an empty one would be one that is there.
        configuration.retain(|c| c.name() != "fencing-topology" || c.children().next().is_some());
        match changed == cib {
            true => Ok(()),
            false => run.commit(&cib, &changed, &format!("{NAME} --deregister-level {target}")),
        }
    })?;
    Ok(Exit::OK)
}

fn index(run: &Run<'_>, what: &str, target: &str) -> Result<i64, Failure> {
    let index = number(run, "index", 'i')?.unwrap_or(0);
    if (1..=9).contains(&index) {
        return Ok(index);
    }
    let text = format!("Can't {what} topology level {index} for {target}: Invalid argument");
    Err(Failure::new(Exit::SOFTWARE, text))
}

/// What a level says of its targets: a name, `@PATTERN`, or `ATTRIBUTE=VALUE`.
fn whom(target: &str) -> Vec<(&'static str, &str)> {
    match (target.strip_prefix('@'), target.split_once('=')) {
        (Some(pattern), _) => vec![("target-pattern", pattern)],
        (None, Some((name, value))) => vec![("target-attribute", name), ("target-value", value)],
        (None, None) => vec![("target", target)],
    }
}

fn is(level: &Element, whom: &[(&str, &str)], index: i64) -> bool {
    let same = whom.iter().all(|(name, value)| level.attr(name) == Some(value));
    same && level.attr("index").and_then(|i| i.parse().ok()) == Some(index)
}
