//! What the cluster refuses although every object is well formed: the scheduler is asked, as
//! `crm_verify` asks it.

use crm_core::cib::{Element, upgrade};
use crm_core::model::properties::name::WATCHDOG_TIMEOUT;
use crm_core::model::properties::{names_of, written};
use crm_core::model::status;
use crm_core::rules::Moment;
use crm_core::scheduler::model::{Severity, Subject};
use crm_core::scheduler::{self, Input};

use crate::Kind;
use crate::configuration::Configuration;

use super::Finding;

/// Everything the cluster would complain about at that time; nothing as long as there is no
/// resource.
pub fn check(configuration: &Configuration, now: Moment) -> Vec<Finding> {
    let objects = configuration.objects();
    if !objects.iter().any(|o| o.kind == Kind::Primitive) {
        return Vec::new();
    }
    let mut document = configuration.document();
    status::add_section(&mut document);
    // Why a document cannot be brought to the newest schema is said where its shape is checked.
    let Ok(document) = upgrade(&document) else { return Vec::new() };
    let cluster = scheduler::check(&Input::new(&document, now));
    let mut out = Vec::new();
    let unfenced = cluster.options.fencing && !cluster.options.have_fence_device;
    // Watchdogs are armed, and known to be there, only after they are asked for.
    if unfenced && !asks_for_watchdogs(&document) {
        out.push(
            Finding::error("fencing is enabled (stonith-enabled), but there is no fencing device; no resource would start")
                .help("define one (primitive NAME stonith:...), or set 'property stonith-enabled=false' where data cannot be harmed"),
        );
    }
    for message in &cluster.run.messages {
        let (owner, about) = match &message.subject {
            _ if message.severity == Severity::Notice => continue,
            // That is said above, in one finding.
            Subject::NoFenceDevice => continue,
            Subject::Cluster => (None, None),
            Subject::Object { id, word } => (configuration.find(id), word.as_deref()),
        };
        let text = match &owner {
            Some(owner) => format!("{}: {}", owner.id, message.text),
            None => message.text.clone(),
        };
        let finding = match message.severity {
            Severity::ConfigError | Severity::Error => Finding::error(text),
            _ => Finding::warning(text).blocking(),
        };
        let finding = finding.at(owner.map(|owner| owner.id));
        out.push(match about {
            Some(word) => finding.about(word),
            None => finding,
        });
    }
    out
}

fn asks_for_watchdogs(document: &Element) -> bool {
    written::pairs(document).any(|(name, value)| {
        names_of(WATCHDOG_TIMEOUT).any(|it| it == name) && !matches!(value, "" | "0" | "0s")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::About;

    #[test]
    fn a_finding_belongs_to_its_constraint_whatever_words_are_names_too() {
        let text = "<cib validate-with='pacemaker-3.9'><configuration><crm_config/><nodes/><resources>\
            <primitive id='constraint' class='ocf' provider='crm' type='Dummy'/></resources><constraints>\
            <rsc_colocation id='together' rsc='constraint' with-rsc='STONITH' score='1'/>\
            </constraints></configuration></cib>";
        let configuration = Configuration::new(&crm_core::cib::parse(text).unwrap());
        let found = check(&configuration, Moment { epoch: 0, offset: 0 });
        let objects: Vec<_> = found.iter().map(|finding| finding.object.as_deref()).collect();
        assert_eq!(objects, [None, Some("together")], "one for the missing device, and this one");
        assert!(matches!(&found[1].about, Some(About::Word(word)) if word == "STONITH"));
    }

    #[test]
    fn watchdogs_that_are_asked_for_are_fencing() {
        let ask = |value: &str| {
            let pair = format!("<nvpair name='stonith-watchdog-timeout' value='{value}'/>");
            let set = format!("<cluster_property_set>{pair}</cluster_property_set>");
            let text =
                format!("<cib><configuration><crm_config>{set}</crm_config></configuration></cib>");
            asks_for_watchdogs(&crm_core::cib::parse(&text).unwrap())
        };
        assert_eq!(["0", "", "10s", "-1"].map(ask), [false, false, true, true]);
    }
}
