//! What a new configuration would cause, now and when the holds end.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::model::change::{self, Renames};
use crm_core::model::ownership::end_holds;
use crm_core::model::status::{StatusMut, history::base};

use crm_core::scalar::parse_bool;
use crm_language::configuration::Configuration;

use super::{Effect, Error, Outlook, Predictor, Question, effect};

impl Predictor<'_> {
    /// What a commit of this configuration would cause.
    ///
    /// # Errors
    /// See [`change`](Predictor::change).
    pub fn commit(&self, wanted: &Configuration) -> Result<Outlook, Error> {
        let configuration = wanted.root();
        let (mut changed, empty) =
            (self.completed(&self.configured(configuration)), Element::new("configuration"));
        let old = self.base().child("configuration").unwrap_or(&empty);
        let renames = wanted.renames().between(old, configuration);
        change::carry_out(&mut StatusMut::new(&mut changed), old, &renames);

        let (mut outlook, last) = self.first_reaction(&changed)?;
        // The cluster stops what is removed before it starts what is added.
        let (before, after) = (change::resources(old), change::resources(configuration));
        let is_removed = |id: &str| before.contains_key(id) && !after.contains_key(id);
        outlook.effects.sort_by_key(|it| !is_removed(base(&it.subject)));
        outlook.notes.extend(rename_notes(old, configuration, &renames, &outlook.effects));
        outlook.notes.extend(unmanaged_removals(old, configuration, &outlook.effects));

        if end_holds(&mut configuration.clone(), &renames.applied_to(old), false) {
            let mut states = [self.ask(self.base(), &Question::default())?.cib, last.cib.clone()];
            let deferred = self.after_holds(&mut states, old, &renames, true)?;
            // The scheduler lists the restart of an unmanaged resource as blocked.
            outlook.effects.retain(|it| {
                !(it.blocked && deferred.iter().any(|later| later.subject == it.subject))
            });
            outlook.effects.extend(deferred.into_iter().map(|it| Effect { deferred: true, ..it }));
            let later = self.after_holds(&mut states, old, &renames, false)?;
            let later = Vec::from_iter(
                later.iter().map(|it| format!("{} {} {}", it.action, it.subject, it.place)),
            )
            .join("; ");
            outlook.notes.extend((!later.is_empty()).then(|| {
                format!("When the standbys, stops and bans end, this change also causes: {later}.")
            }));
        }
        Ok(outlook.finish(self.placement()?, &last, &self.filter))
    }

    /// Ends holds in the settled states without and with the change. Returns what then happens only with it.
    fn after_holds(
        &self,
        states: &mut [Element; 2],
        old: &Element,
        renames: &Renames,
        only_unmanaging: bool,
    ) -> Result<Vec<Effect>, Error> {
        let mut effects = [Vec::new(), Vec::new()];
        let holders = [old, &renames.applied_to(old)];
        for ((cib, effects), holder) in states.iter_mut().zip(&mut effects).zip(holders) {
            if end_holds(cib.child_or_insert("configuration"), holder, only_unmanaging) {
                let prediction = self.ask(cib, &Question::default())?;
                (*effects, *cib) = (effect::of(&prediction.transitions), prediction.cib);
            }
        }
        let [anyway, mut caused] = effects;
        let anyway = BTreeSet::from_iter(
            anyway.iter().map(|effect| (&*effect.action, renames.new_id(base(&effect.subject)))),
        );
        caused.retain(|it| !anyway.contains(&(&*it.action, base(&it.subject))));
        Ok(caused)
    }
}

/// Why a rename has effects, and what looks like a rename but is none.
fn rename_notes(
    old: &Element,
    new: &Element,
    renames: &Renames,
    effects: &[Effect],
) -> Vec<String> {
    let stopped = effects.iter().filter(|effect| effect.disturbs);
    let stopped = BTreeSet::from_iter(stopped.map(|effect| base(&effect.subject)));
    let primitives = BTreeSet::from_iter(change::primitives(old));

    let mut notes = Vec::new();
    for (id, heir) in
        renames.iter().filter(|(id, _)| stopped.contains(id) && primitives.contains(id))
    {
        notes.push(format!(
            "{id} restarts as {heir}, because its running instance cannot be taken over under another ID."
        ));
    }
    if let Some((id, other)) = change::possible_renames(&renames.applied_to(old), new).first() {
        notes.push(format!(
            "{id} is removed, and {other} is a new resource without its holds and secrets. If you mean a rename, run \
             'crm configure rename {id} {other}' first."
        ));
    }
    notes
}

/// A note for each removed primitive that is stopped although it, or its container, is in maintenance or not managed.
fn unmanaged_removals(old: &Element, new: &Element, effects: &[Effect]) -> Vec<String> {
    let is_unmanaged = |resource: &&Element| {
        let mut pairs = resource.children_named("meta_attributes").flat_map(Element::children);
        pairs.any(|pair| {
            let value = pair.attr("value").and_then(parse_bool);
            matches!(
                (pair.attr("name"), value),
                (Some("maintenance"), Some(true)) | (Some("is-managed"), Some(false))
            )
        })
    };
    let unmanaged = change::resources(old).into_values().filter(is_unmanaged);
    let unmanaged = BTreeSet::from_iter(unmanaged.flat_map(change::primitives));

    let kept = change::resources(new);
    let stopped =
        effects.iter().filter(|effect| effect.disturbs).map(|effect| base(&effect.subject));
    let removed =
        BTreeSet::from_iter(stopped.filter(|id| unmanaged.contains(id) && !kept.contains_key(id)));
    let note = |id| {
        format!(
            "{id} is stopped although it is not managed, because that hold ends with its removal. Only 'crm maintenance on' \
             delays the stop."
        )
    };
    removed.into_iter().map(note).collect()
}
