//! The members' reports for a user who may read only a part of the CIB.

use std::collections::BTreeSet;

use crm_api::observation::{Check, Need, NodeReport, Outcome, Unchecked};
use crm_api::proto::ObservationReply;
use crm_core::cib::Element;

const HIDDEN: &str = "a check has failed, whose details are hidden from you";
const HIDDEN_CAUSE: &str = "the details are hidden from you";

/// Such a user learns which of the visible resources are affected, but nothing that may come from a parameter.
pub(super) fn restricted(all: ObservationReply, visible: &Element) -> ObservationReply {
    let objects = visible.child("configuration").into_iter().flat_map(Element::descendants);
    let ids: BTreeSet<&str> = objects.filter_map(Element::id).collect();
    // Equal texts stay equal, so that the reports can still be compared.
    let mut known: Vec<String> = Vec::new();
    let mut replace = |text: &mut String| {
        let number = known.iter().position(|it| it == text).unwrap_or(known.len());
        known.extend((number == known.len()).then(|| text.clone()));
        *text = format!("hidden item {number}");
    };
    let reports = all.reports.into_iter().filter_map(|(node, data)| {
        let mut report: NodeReport = serde_json::from_slice(&data).ok()?;
        report.checks.retain_mut(|Check { need, subject, resources, outcome, inputs }| {
            resources.retain(|id| ids.contains(id.as_str()));
            inputs.clear();
            match outcome {
                _ if *need == Need::Agent => return !resources.is_empty(),
                Outcome::Present(digest) => replace(digest),
                Outcome::Absent(reason) | Outcome::Missing(reason) | Outcome::Failed(reason) => {
                    *reason = HIDDEN.into()
                }
            }
            replace(subject);
            !resources.is_empty()
        });
        report.unchecked.retain_mut(|Unchecked { need, subject, resources, reason, .. }| {
            resources.retain(|id| ids.contains(id.as_str()));
            *reason = HIDDEN_CAUSE.into();
            if *need != Need::Agent {
                replace(subject);
            }
            !resources.is_empty()
        });
        report.strays.units.retain(|id, _| ids.contains(id.as_str()));
        report.stray_addresses.addresses.retain(|id, _| ids.contains(id.as_str()));
        report
            .stray_addresses
            .addresses
            .values_mut()
            .for_each(|address| *address = "its address".into());
        report.fence_defects.retain(|it| ids.contains(it.device.as_str()));
        report.fence_defects.iter_mut().for_each(|it| it.reason = HIDDEN.into());
        report.alerts.retain(|id, _| ids.contains(id.as_str()));
        Some((node, serde_json::to_vec(&report).ok()?.into()))
    });
    ObservationReply { reports: reports.collect(), ..ObservationReply::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_hidden_resource_nor_a_parameter_is_shown() {
        let check = Check {
            need: Need::File,
            subject: "/etc/private".into(),
            resources: vec!["web".into(), "private-db".into()],
            outcome: Outcome::Absent("/etc/private is missing".into()),
            inputs: String::new(),
        };
        let unchecked = Unchecked {
            need: Need::Test,
            subject: "/opt/private".into(),
            resources: check.resources.clone(),
            reason: "/opt/private hangs".into(),
            is_expected: false,
        };
        let report =
            NodeReport { checks: vec![check], unchecked: vec![unchecked], ..NodeReport::default() };
        let report = serde_json::to_vec(&report).unwrap();
        let all = ObservationReply {
            reports: [("n1".into(), report.into())].into(),
            ledger: "private".into(),
            ledger_serial: 1,
            down_since: [("private".into(), 1)].into(),
            ..ObservationReply::default()
        };
        let visible =
            crm_core::cib::parse("<cib><configuration><primitive id='web'/></configuration></cib>")
                .unwrap();
        let shown = format!("{:?}", restricted(all, &visible));
        assert!(shown.contains("web") && !shown.contains("private"), "{shown}");
    }
}
