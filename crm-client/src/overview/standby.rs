//! When nodes were in standby, according to the configuration history.

use std::collections::BTreeMap;

use crm_core::cib::{Element, parse};
use crm_core::model::attributes::permanent;
use crm_core::scalar::is_true;
use schemars::JsonSchema;
use serde::Serialize;

use crate::access::Access;
use crate::error::Result;

/// How many commits that have changed a node are read.
const COMMITS: usize = 40;

/// A period in which a node had the permanent attribute `standby`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "StandbyPeriod")]
pub struct Standby {
    /// The node.
    pub node: String,
    /// When it began, in milliseconds of the epoch; none if that was before the commits that were read.
    pub from_ms: Option<u64>,
    /// When it ended; none if it continues.
    pub to_ms: Option<u64>,
}

/// The name of each node, its ID, and whether it is in standby.
fn nodes(cib: &Element) -> impl Iterator<Item = (&str, &str, bool)> {
    let entries = cib.at(&["configuration", "nodes"]).into_iter().flat_map(Element::children);
    entries.filter_map(|entry| {
        let is_standby = is_true(permanent(entry).get("standby").copied());
        Some((entry.attr("uname")?, entry.id()?, is_standby))
    })
}

/// The periods that the latest commits show.
///
/// # Errors
/// The CIB or its history cannot be read.
pub fn periods(access: &mut dyn Access) -> Result<Vec<Standby>> {
    let cib = access.cib()?;
    let names: Vec<&str> = nodes(&cib).flat_map(|(name, id, _)| [name, id]).collect();
    let is_node = |object: &String| object.get(1..).is_some_and(|id| names.contains(&id));
    let mut commits = access.revisions(None)?.revisions;
    commits.retain(|commit| commit.objects.iter().any(is_node));
    // The end of each period whose beginning has not been reached yet, going back in time.
    let resting = nodes(&cib).filter(|(.., is_standby)| *is_standby);
    let mut open: BTreeMap<String, Option<u64>> =
        resting.map(|(name, ..)| (name.into(), None)).collect();
    let mut all = Vec::new();
    for commit in commits.iter().take(COMMITS) {
        // The oldest commits may have left the history meanwhile.
        let reply = access.revisions(commit.version).ok();
        let Some(before) = reply.and_then(|reply| parse(&reply.before).ok()) else { break };
        for (name, _, was_standby) in nodes(&before) {
            if was_standby {
                open.entry(name.into()).or_insert(Some(commit.time_ms));
            } else if let Some((node, to_ms)) = open.remove_entry(name) {
                all.push(Standby { node, from_ms: Some(commit.time_ms), to_ms });
            }
        }
    }
    all.extend(open.into_iter().map(|(node, to_ms)| Standby { node, from_ms: None, to_ms }));
    Ok(all)
}
