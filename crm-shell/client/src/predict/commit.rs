//! What a new configuration would cause, now and when the holds end.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::model::change::{self, Rename, rename};
use crm_core::model::ownership::end_holds;
use crm_core::model::status::{StatusMut, history::base};

use super::{Effect, Error, Outlook, Predictor, Question, effect};
use crate::problems::Daemon;

impl Predictor<'_> {
    /// What a commit of this `configuration` element would cause.
    ///
    /// # Errors
    /// See [`change`](Predictor::change).
    pub fn commit(&self, configuration: &Element) -> Result<Outlook, Error> {
        let (mut changed, empty) =
            (self.completed(&self.configured(configuration)), Element::new("configuration"));
        let old = self.base().child("configuration").unwrap_or(&empty);
        let renames = match self
            .daemon
            .as_ref()
            .and_then(Daemon::state)
            .is_none_or(|it| it.orderly_changes)
        {
            true => change::carry_out(&mut StatusMut::new(&mut changed), old),
            false => Vec::new(),
        };
        let (mut outlook, last) = self.first_reaction(&changed)?;
        // The cluster stops what is removed before it starts what is added.
        let (before, after) = (change::resources(old), change::resources(configuration));
        let is_removed = |id: &str| before.contains_key(id) && !after.contains_key(id);
        outlook.effects.sort_by_key(|it| !is_removed(base(&it.subject)));
        if end_holds(&mut configuration.clone(), old, false) {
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
        renames: &[Rename],
        only_unmanaging: bool,
    ) -> Result<Vec<Effect>, Error> {
        let mut effects = [Vec::new(), Vec::new()];
        for (cib, effects) in states.iter_mut().zip(&mut effects) {
            if end_holds(cib.child_or_insert("configuration"), old, only_unmanaging) {
                let prediction = self.ask(cib, &Question::default())?;
                (*effects, *cib) = (effect::of(&prediction.transitions), prediction.cib);
            }
        }
        let [anyway, mut caused] = effects;
        let anyway = BTreeSet::from_iter(
            anyway.iter().map(|it| (&*it.action, rename::new_id(renames, base(&it.subject)))),
        );
        caused.retain(|it| !anyway.contains(&(&*it.action, base(&it.subject))));
        Ok(caused)
    }
}
