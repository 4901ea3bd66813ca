//! The recorded renames of primitives and services. An ID may be used again, so it means something only with a time.

use std::collections::BTreeSet;

use crm_api::event::Code;
use crm_core::model::change::Renames;

use super::log::{Fact, Log};
use super::types::Incident;

/// The renames of each commit, with its time. Newest first.
#[derive(Default)]
pub struct Lineage(Vec<(u64, Renames)>);

fn is_rename(fact: &Fact<'_>) -> bool {
    matches!(fact.what, Some(Code::Renamed | Code::RenamedInPlace | Code::Regrouped))
        && !fact.action.is_empty()
}

impl Lineage {
    pub fn new(log: &Log<'_>, is_configured: impl Fn(&str) -> bool) -> Lineage {
        let mut lineage = Lineage::default();
        for facts in log.facts.rsplit(|fact| fact.is(Code::Commit)) {
            // The configuration still has the former ID if the commit was not kept.
            let is_kept = |fact: &Fact<'_>| {
                is_configured(lineage.present_id(&fact.action, fact.time))
                    || !is_configured(&fact.resource)
            };
            let kept = Vec::from_iter(facts.iter().filter(|fact| is_rename(fact) && is_kept(fact)));
            let Some(last) = kept.last() else { continue };

            let pairs = kept.iter().map(|fact| (fact.resource.as_str(), fact.action.as_str()));
            lineage.0.push((last.time, pairs.collect()));
        }
        lineage
    }

    fn since(&self, time: u64) -> impl DoubleEndedIterator<Item = &Renames> {
        self.0.iter().filter(move |(at, _)| *at >= time).map(|(_, renames)| renames)
    }

    /// The present ID of what had this one at `time`.
    pub fn present_id<'s>(&'s self, id: &'s str, time: u64) -> &'s str {
        self.since(time).rev().fold(id, |id, renames| renames.new_id(id))
    }

    /// Lets both the present IDs and those of its time select an incident. Only its outages have present ones already.
    pub fn add_ids(&self, incident: &mut Incident) {
        if self.0.is_empty() {
            return;
        }

        let services = BTreeSet::from_iter(incident.outages.iter().map(|outage| &outage.service));
        let mut all = BTreeSet::new();
        for id in &incident.resources {
            let other = match services.contains(id) {
                true => self.former_id(id, incident.began_ms),
                false => self.present_id(id, incident.began_ms),
            };
            all.extend([id.clone(), other.to_owned()]);
        }
        all.extend(services.into_iter().cloned());
        incident.resources = Vec::from_iter(all);
    }

    /// The ID at `time` of what has this one now.
    fn former_id<'s>(&'s self, id: &'s str, time: u64) -> &'s str {
        self.since(time).fold(id, |id, renames| {
            renames.iter().find(|(_, new)| *new == id).map_or(id, |(old, _)| old)
        })
    }
}
