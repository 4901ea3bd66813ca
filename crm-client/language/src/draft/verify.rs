//! Checking a draft.

use crm_core::cib::Element;
use crm_core::model::change::{self, Twins};
use crm_core::rules::Moment;
use crm_core::scalar::is_true;

use super::{Draft, Editing};
use crate::agents::Agents;
use crate::check::{self, About, Context, Finding};
use crate::configuration::{Configuration, Object};
use crate::message::{Message, Severity};

/// How strict the checks of a configuration are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checks {
    /// Resources are not checked against the metadata of their agents.
    Never,
    /// Findings are reported, but do not prevent a commit.
    Relaxed,
    /// Errors prevent a commit.
    Strict,
}

/// How many errors the checks have found.
#[derive(Clone, Copy, Debug, Default)]
pub struct Verdict {
    /// Violations of the schema, which the cluster would refuse.
    pub shape: usize,
    /// Errors that a forced commit overrides.
    pub other: usize,
}

impl Verdict {
    /// Why the draft must not be committed, if so.
    pub fn refusal(self, force: bool) -> Option<Message> {
        if self.shape > 0 {
            return Some(Message::error("not committed: the schema does not allow it (see above)"));
        }
        (self.other > 0 && !force).then(|| {
            Message::error("not committed: the checks found errors (see above)")
                .help("correct them, or use 'commit force'")
        })
    }
}

impl Editing<'_> {
    /// Checks an object that was just defined. A constraint is skipped, because its resources may be defined later.
    pub fn check_object(&mut self, id: &str) {
        let is_checked = self.draft.now.find(id).is_some_and(|object| !object.kind.is_constraint());
        if is_checked && self.checks != Checks::Never {
            self.findings_of(id).iter().for_each(|finding| self.report(id, finding));
        }
    }

    /// Checks the objects that differ from those in `earlier`. Returns whether there are errors.
    pub fn check_changes(&mut self, earlier: &Configuration) -> bool {
        self.draft.forget_findings();
        let findings = self.findings_since(Some(earlier));
        findings.iter().for_each(|(id, finding)| self.report(id, finding));
        findings.iter().any(|(_, finding)| finding.blocks)
    }

    /// What the agents' descriptions say about the object with this ID.
    fn findings_of(&mut self, id: &str) -> Vec<Finding> {
        let Some(object) = self.draft.now.find(id) else { return Vec::new() };
        judged_findings(self.draft, self.agents, self.is_live, &object)
    }

    /// The findings of each object that differs from its version in `earlier`, with its ID.
    fn findings_since(&mut self, earlier: Option<&Configuration>) -> Vec<(String, Finding)> {
        let mut findings = Vec::new();
        for object in self.draft.now.objects().iter().filter(|_| self.checks != Checks::Never) {
            let old = earlier.and_then(|earlier| earlier.find(object.id));
            if old.is_none_or(|old| old.element != object.element) {
                let own = judged_findings(self.draft, self.agents, self.is_live, object);
                findings.extend(own.into_iter().map(|finding| (object.id.to_string(), finding)));
            }
        }
        findings
    }

    /// Checks the draft as of `now`: its changed objects, or `all` of them, and the configuration as a whole.
    pub fn verify(&mut self, all: bool, now: Moment) -> Verdict {
        let findings = self.object_findings(all);
        let mut shape = check::schema(&self.draft.now);
        // The scheduler cannot read a document that violates the schema.
        let mut cluster =
            if shape.is_empty() { check::cluster(&self.draft.now, now) } else { Vec::new() };
        if self.is_live && !all && !shape.is_empty() {
            // A cluster's CIB is valid, but the part that a user may read can refer to what is hidden.
            let known = check::schema(&self.draft.start);
            shape.retain(|finding| known.iter().all(|old| old.text != finding.text));
        }
        if self.draft.is_partial && !all {
            // What seemed to be missing before, such as a fence device, may only be hidden.
            let known = check::cluster(&self.draft.start, now);
            cluster.retain(|finding| known.iter().all(|old| old.text != finding.text));
        }
        if self.force {
            cluster.iter_mut().for_each(|finding| finding.severity = Severity::Warning);
        }
        let mut verdict = Verdict { shape: shape.len(), other: 0 };
        for (id, finding) in &findings {
            self.report(id, finding);
            verdict.other += usize::from(finding.blocks && self.checks == Checks::Strict);
        }
        // Both checks find a dangling reference.
        let known: Vec<&Option<About>> =
            findings.iter().filter(|(_, f)| f.is_dangling).map(|(_, f)| &f.about).collect();
        let fresh = shape.iter().filter(|f| !(f.is_dangling && known.contains(&&f.about)));
        for finding in fresh.chain(&cluster) {
            self.report(finding.object.as_deref().unwrap_or_default(), finding);
        }
        verdict.other += cluster.iter().filter(|finding| finding.blocks).count();
        verdict
    }

    /// The findings that depend on agents, each with the ID of its object.
    fn object_findings(&mut self, all: bool) -> Vec<(String, Finding)> {
        if self.checks == Checks::Never {
            return Vec::new();
        }
        let earlier = (!all).then(|| self.draft.start.clone());
        let mut findings = self.findings_since(earlier.as_ref());

        let (start, configuration) = (&self.draft.start, &self.draft.now);
        let mut context = Context { configuration, agents: &mut *self.agents };
        findings.extend(check::unique(&mut context, start).into_iter().map(|f| (String::new(), f)));
        let twins = self.is_live.then(|| change::new_twins(start.root(), configuration.root()));
        for Twins { first: old, second: new, thing } in twins.into_iter().flatten() {
            let finding = Finding::warning(format!(
                "{new} and {old} both manage {thing}, so it may be active on two nodes"
            ));
            findings.push((
                new.into(),
                finding.help(format!(
                    "if {new} replaces {old}, use 'crm configure rename' or 'crm apply' instead"
                )),
            ));
        }
        if self.is_live {
            findings.extend(changed_promotable_agents(start, configuration));
        }
        findings
    }

    fn report(&mut self, id: &str, finding: &Finding) {
        if self.draft.reported.insert(finding.text.clone()) {
            self.messages.push(Message {
                severity: finding.severity,
                text: finding.text.clone(),
                place: self.draft.definitions.place_of(id, finding.about.as_ref()),
                help: finding.help.clone(),
            });
        }
    }
}

/// The findings of an object in a draft, with the severities that its origin calls for.
fn judged_findings(
    draft: &Draft,
    agents: &mut dyn Agents,
    is_live: bool,
    object: &Object<'_>,
) -> Vec<Finding> {
    let mut findings = check::semantic(&mut Context { configuration: &draft.now, agents }, object);
    findings.iter_mut().for_each(|finding| draft.definitions.judge(object.id, finding));

    let is_strict = is_live && !draft.imported.contains(object.id);
    if !is_strict || findings.iter().all(|finding| !finding.blocks_live) {
        return findings;
    }

    let mut context = Context { configuration: &draft.start, agents };
    let known = draft.start.find(object.id).map(|old| check::semantic(&mut context, &old));
    for finding in &mut findings {
        if known.iter().flatten().all(|old| old.text != finding.text) {
            finding.apply_live_rules();
        }
    }
    findings
}

/// The scheduler demotes and stops such an instance at once, without stopping first what needs its promoted role.
fn changed_promotable_agents(start: &Configuration, now: &Configuration) -> Vec<(String, Finding)> {
    let is_promotable = |clone: &Element| {
        let mut pairs = clone.children_named("meta_attributes").flat_map(Element::children);
        clone.name() == "master"
            || pairs
                .any(|pair| pair.attr("name") == Some("promotable") && is_true(pair.attr("value")))
    };
    let agent = |primitive: &Element| {
        ["class", "provider", "type"].map(|name| primitive.attr(name).map(String::from))
    };

    let mut findings = Vec::new();
    for Object { id, element, parent, .. } in now.objects() {
        let Some(clone) = parent.filter(|clone| is_promotable(clone)).and_then(Element::id) else {
            continue;
        };
        if start.find(id).is_some_and(|former| agent(former.element) != agent(element)) {
            let text = format!(
                "{id}: with another agent, a running {clone} is demoted before what depends on it has stopped"
            );
            let help = format!(
                "first stop what needs the promoted instance, or run 'crm -w resource stop {clone}'"
            );
            findings.push((id.into(), Finding::warning(text).help(help)));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use crm_core::cib::parse;

    use super::*;

    #[test]
    fn another_agent_for_a_promotable_clone_is_a_warning() {
        let with = |tag: &str, provider: &str| {
            let clone = format!(
                "<{tag} id='disks'><primitive id='r0' class='ocf' provider='{provider}' type='drbd'/></{tag}>"
            );
            let cib =
                format!("<cib><configuration><resources>{clone}</resources></configuration></cib>");
            Configuration::new(&parse(&cib).unwrap())
        };
        let count = |tag, provider| {
            changed_promotable_agents(&with(tag, "linbit"), &with(tag, provider)).len()
        };

        assert_eq!(count("master", "crm"), 1);
        assert_eq!(count("master", "linbit"), 0);
        assert_eq!(count("clone", "crm"), 0);
    }
}
