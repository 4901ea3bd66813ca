//! Problems that a daemon finds on its own machine. It sends them to all members, so that every status shows them.

use std::collections::BTreeMap;

use crm_api::event::Code;
use crm_api::proto::{Event as Entry, TroubleReport};
use crm_api::trouble::Trouble;
use crm_core::scalar::condition::Severity;
use crm_messaging::group::{NodeId, View};
use crm_messaging::proto::peer::{self, envelope::Body};
use prost::Message as _;

use super::outbox::Outbox;

/// How many problems of one member are kept.
const MAX_PER_NODE: usize = 128;

#[derive(Clone, Debug, Default)]
pub struct NodeTroubles {
    own: Vec<Trouble>,
    /// The members that this daemon refuses. They learn of that only from this report.
    refusals: Vec<Trouble>,
    others: BTreeMap<NodeId, Vec<Trouble>>,
}

impl NodeTroubles {
    pub fn all(&self) -> impl Iterator<Item = Trouble> {
        self.local().chain(self.others.values().flatten()).cloned()
    }

    fn local(&self) -> impl Iterator<Item = &Trouble> {
        self.refusals.iter().chain(&self.own)
    }

    /// Replaces the problems about refused members, and logs the new ones on all members.
    pub fn set_refusals(&mut self, refusals: Vec<Trouble>, out: &mut Outbox) {
        if refusals == self.refusals {
            return;
        }

        for new in refusals.iter().filter(|refusal| !self.refusals.contains(refusal)) {
            out.share_failure("membership", new.to_string());
        }
        self.refusals = refusals;
        self.send(out);
    }

    /// These are the problems of this machine now.
    pub fn set_own(&mut self, troubles: Vec<Trouble>, out: &mut Outbox) {
        for new in troubles.iter().filter(|it| !is_among(it, &self.own)) {
            match new {
                Trouble::DiskFull { node } => {
                    let entry = Entry::new(Code::DiskFailed, node, new.to_string());
                    out.share(Entry { reason: "it is full".into(), ..entry });
                }
                Trouble::Condition { resource, node, severity, code, text, delay_s, .. }
                    if *severity > Severity::Notice =>
                {
                    let entry = Entry::new(Code::Condition, node, new.to_string());
                    out.share(Entry {
                        resource: resource.clone(),
                        action: code.clone(),
                        reason: text.clone(),
                        duration_ms: delay_s.map_or(0, |seconds| u64::from(seconds) * 1000),
                        ..entry
                    });
                }
                _ => out.warn(new.to_string()),
            }
        }
        for ended in self.own.iter().filter(|it| !is_among(it, &troubles)) {
            if let Trouble::Condition { resource, node, severity, code, .. } = ended
                && *severity > Severity::Notice
            {
                let text = format!("the monitor of {resource} on {node} no longer reports {code}");
                let entry = Entry::new(Code::ConditionEnded, node, text);
                out.share(Entry { resource: resource.clone(), action: code.clone(), ..entry });
            } else if let Trouble::DiskFull { node } = ended {
                out.share(Entry::new(
                    Code::DiskRecovered,
                    node,
                    format!("the disk of {node} is no longer full"),
                ));
            }
        }
        self.own = troubles;
        self.send(out);
    }

    pub fn set_of_peer(&mut self, node: NodeId, troubles: Vec<Trouble>) {
        self.others.insert(node, troubles);
    }

    pub fn begin_view(&mut self, view: &View, out: &mut Outbox) {
        view.departed.iter().for_each(|(node, _)| _ = self.others.remove(node));
        if self.local().next().is_some() && !view.joined.is_empty() {
            self.send(out);
        }
    }

    fn send(&self, out: &mut Outbox) {
        let reports = self.local().map(|it| TroubleReport::from(it).encode_to_vec().into());
        out.send(Body::NodeTroubles(peer::NodeTroubles { reports: reports.collect() }));
    }
}

/// The problems that a member has sent.
pub fn decode(message: &peer::NodeTroubles) -> Vec<Trouble> {
    let reports = message.reports.iter().filter_map(|data| TroubleReport::decode(&data[..]).ok());
    reports.take(MAX_PER_NODE).map(|report| report.trouble()).collect()
}

/// A condition stays the same one while only its text or its progress changes. The history leaves notices out, so one
/// that becomes or ceases to be a notice is another.
fn is_among(trouble: &Trouble, all: &[Trouble]) -> bool {
    let wanted = condition_key(trouble);
    all.iter().any(|other| other == trouble || (wanted.is_some() && condition_key(other) == wanted))
}

fn condition_key(trouble: &Trouble) -> Option<(&str, &str, bool)> {
    match trouble {
        Trouble::Condition { resource, code, severity, .. } => {
            Some((resource, code, *severity == Severity::Notice))
        }
        _ => None,
    }
}
