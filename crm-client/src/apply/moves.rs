//! Moving and banning resources, and clearing the constraints that this leaves.

use crm_core::cib::Element;
use crm_language::configuration::Configuration;
use crm_language::{Kind, SchemaVersion, World as _};

use crate::action::Action;
use crate::client::{Client, WAIT};
use crate::commit::Terms;
use crate::error::{Reason, Result};
use crate::predict::{Effect, Predictor, Snapshot};
use crate::resources::moves::{Lifetime, constraint, is_inherited, is_leftover, preference_id};
use crate::resources::names::{
    is_promotable, members, outermost, owner, require_node, require_resource, targets,
};
use crate::resources::places::Places;

/// The end of a message about a new constraint.
fn how_it_ends(id: &str, lifetime: Option<&Lifetime>) -> String {
    let until = lifetime.map(|lifetime| format!(" until {}", lifetime.end())).unwrap_or_default();
    format!("{until}; 'resource clear {id}' removes the constraint")
}

fn is_ban(constraint: &str) -> bool {
    constraint.starts_with("cli-ban-")
}

fn is_on(cib: &Element, id: &str, node: &str, promoted: bool) -> bool {
    let places = Places::of(cib).running(id);
    places.iter().any(|place| place.node == node && (place.promoted || !promoted))
}

/// Where an instance runs already, only the promoted role is left to move.
fn moves_role(cib: &Element, configuration: &Configuration, id: &str, node: &str) -> bool {
    is_promotable(configuration, id) && is_on(cib, id, node, false)
}

impl Client<'_> {
    pub(super) fn move_to(
        &mut self,
        resource: &str,
        node: &str,
        lifetime: Option<&Lifetime>,
        wait: bool,
        terms: &mut Terms,
    ) -> Result<()> {
        let is_live = self.access.is_live();
        let (id, promoted, arrives) = self.change(terms, |this, cib, now| {
            require_resource(now, resource, "move")?;
            require_node(now, node)?;
            // The instances of a clone are placed as a whole.
            let id = owner(now, resource);
            let promoted = moves_role(cib, now, &id, node);
            let role = match promoted {
                true if now.schema() < SchemaVersion(3, 7) => "Master",
                true => "Promoted",
                false => "Started",
            };
            // A ban on the target would win, and so might an earlier move of another member of its group.
            let family = relatives(now, &id);
            let mut stale = leftovers(now, &family, None);
            stale.retain(|name| !is_ban(name) && *name != preference_id(&id));
            stale.extend(
                leftovers(now, &family, Some(node)).into_iter().filter(|name| is_ban(name)),
            );
            now.delete(&stale)?;
            // The roles within a bundle are placed on its own nodes, not on their hosts.
            let places = promoted.then(|| Places::of(cib));
            let target = places.as_ref().and_then(|it| it.bundle_node(&id, node)).unwrap_or(node);
            now.put_constraint(constraint(&id, target, false, role, lifetime.map(Lifetime::end)));
            let arrives = !is_live || {
                let snapshot = Snapshot::new(cib.clone());
                let predictor = Predictor::new(this.access, &snapshot)?;
                is_on(&predictor.settled(&predictor.configured(now.root()))?, &id, node, promoted)
            };
            let must_arrive = wait || this.settings.wait && Places::of(cib).is_running(&id);
            if must_arrive && !arrives && !this.settings.force {
                let help = format!("'crm why {id} {node}' shows the reason; nothing was changed");
                return Err(Reason::new(format!("{id} cannot move to {node} now"))
                    .help(help)
                    .into());
            }
            Ok((id, promoted, arrives))
        })?;
        if wait && is_live {
            return Ok(());
        }
        let what = if promoted { format!("the promoted role of {id}") } else { id.clone() };
        let end = how_it_ends(&id, lifetime);
        self.note(format!("{what} now prefers {node} (constraint cli-prefer-{id}){end}"));
        if !arrives {
            self.warn(format!(
                "{what} cannot move to {node} now; 'crm why {id} {node}' shows the reason"
            ));
        }
        Ok(())
    }

    /// Why the resource of a move is not on its target. Only a move with `wait` requires that of one that did not run.
    pub(super) fn missed_target(
        &mut self,
        action: &Action,
        before: &Element,
    ) -> Result<Option<Reason>> {
        let Action::Move { resource, node: Some(node), wait, .. } = action else { return Ok(None) };
        let configuration = Configuration::new(before);
        let id = owner(&configuration, resource);
        let promoted = moves_role(before, &configuration, &id, node);

        let is_required = *wait || Places::of(before).is_running(&id);
        if !is_required || is_on(&self.cib()?, &id, node, promoted) {
            return Ok(None);
        }

        let reason = Reason::new(format!("{id} has not moved to {node}"));
        Ok(Some(reason.help(format!("'crm why {id} {node}' shows the reason"))))
    }

    /// Removes the constraint of a completed move, if the resource stays on its target without it.
    pub(super) fn release(&mut self, resource: &str, node: &str, terms: &mut Terms) -> Result<()> {
        let id = &owner(&Configuration::new(&self.cib()?), resource);

        match self.remove_idle_preference(id, terms)? {
            Some(effect) => self.warn(format!(
                "{id} runs on {node} and stays there only with the constraint cli-prefer-{id} (else: {} {} {}); \
                 'resource clear {id}' removes it",
                effect.action, effect.subject, effect.place
            )),
            None => self.note(format!("{id} runs on {node}, and no constraint is left behind")),
        }
        if self.settings.wait { self.wait(WAIT) } else { Ok(()) }
    }

    /// Gives the service of a resource the moves and bans that it has in the CIB `before`.
    pub(super) fn restore_constraints(
        &mut self,
        resource: &str,
        before: &Element,
        terms: &mut Terms,
    ) -> Result<()> {
        let earlier = Configuration::new(before);
        let family = relatives(&earlier, resource);
        let kept = leftovers(&earlier, &family, None);

        self.change(terms, |_, _, now| {
            let mut added = leftovers(now, &family, None);
            added.retain(|name| !kept.contains(name));
            now.delete(&added)?;

            for object in kept.iter().filter_map(|name| earlier.find(name)) {
                now.put_constraint(object.element.clone());
            }
            Ok(())
        })
    }

    /// Removes the constraint of a move, unless that would disturb a service. Returns that effect.
    fn remove_idle_preference(&mut self, id: &str, terms: &mut Terms) -> Result<Option<Effect>> {
        self.change(terms, |this, cib, now| {
            // The same command may have run on another node.
            if now.find(&preference_id(id)).is_none() {
                return Ok(None);
            }
            let mut without = now.clone();
            without.delete(&[preference_id(id)])?;

            let snapshot = Snapshot::new(cib.clone());
            let predictor = Predictor::new(this.access, &snapshot)?;
            let effects = predictor.change(&predictor.configured(without.root()), &[])?.effects;
            let disturbance = effects.into_iter().find(|effect| effect.disturbs);
            if disturbance.is_none() {
                *now = without;
            }
            Ok(disturbance)
        })
    }

    /// Bans a resource from a node, or from the only one where it runs. `is_move` stands for a move without a target.
    pub(super) fn ban(
        &mut self,
        resource: &str,
        node: Option<&str>,
        lifetime: Option<&Lifetime>,
        is_move: bool,
        terms: &mut Terms,
    ) -> Result<()> {
        let verb = if is_move { "move" } else { "ban" };
        // In a file, such a move must be forced, as in crmsh.
        let is_allowed = !is_move || self.settings.force || self.access.is_live();
        let (id, node) = self.change(terms, |_, cib, now| {
            require_resource(now, resource, verb)?;
            let id = owner(now, resource);
            let node = match node {
                Some(node) => require_node(now, node).map(|()| node.to_string())?,
                None => only_node(cib, &id, verb, is_allowed).map_err(|why| why.about(resource))?,
            };
            let prefer = preference_id(&id);
            if now.find(&prefer).is_some_and(|o| o.element.attr("node") == Some(&node)) {
                now.delete(&[prefer])?;
            }
            now.put_constraint(constraint(
                &id,
                &node,
                true,
                "Started",
                lifetime.map(Lifetime::end),
            ));
            Ok((id, node))
        })?;
        let end = how_it_ends(&id, lifetime);
        self.warn(format!(
            "{id} may not run on {node} any more (constraint cli-ban-{id}-on-{node}){end}"
        ));
        Ok(())
    }

    pub(super) fn clear(&mut self, id: &str, node: Option<&str>, terms: &mut Terms) -> Result<()> {
        let (removed, kept) = self.change(terms, |this, _, now| {
            let ids = targets(now, id)?;
            let owners: Vec<String> = ids.iter().map(|id| owner(now, id)).collect();
            let inside: Vec<String> = owners.iter().flat_map(|id| with_members(now, id)).collect();
            let around: Vec<String> = ids.iter().flat_map(|id| relatives(now, id)).collect();
            let (mut removed, own) = (leftovers(now, &inside, node), leftovers(now, &owners, node));
            // The move of a member has moved the whole group. Its ban is a decision about that member.
            removed.retain(|name| this.settings.force || !is_ban(name) || own.contains(name));
            // A constraint may name a node that has been removed since.
            if let Some(node) = node.filter(|_| removed.is_empty()) {
                require_node(now, node)?;
            }
            now.delete(&removed)?;
            Ok((removed, leftovers(now, &around, node)))
        })?;
        match removed.as_slice() {
            [] => self.note(format!("there was nothing to clear for {id}")),
            all => self.note(format!("removed {}", all.join(", "))),
        }
        if !kept.is_empty() {
            let kept = kept.join(", ");
            self.warn(format!(
                "{kept} still applies to {id}; clear the resource that it names, or run 'crm -F resource clear' for the whole group"
            ));
        }
        Ok(())
    }
}

fn only_node(
    cib: &Element,
    id: &str,
    verb: &str,
    is_allowed: bool,
) -> std::result::Result<String, Reason> {
    let nodes: Vec<String> = Places::of(cib).running(id).into_iter().map(|p| p.node).collect();
    match nodes.as_slice() {
        [node] if is_allowed => Ok(node.clone()),
        [_, _, ..] => Err(Reason::new(format!(
            "{id} runs on {}; specify the node: No target node",
            nodes.join(", ")
        ))),
        _ => Err(Reason::new(format!("{verb}: No target node, and {id} runs nowhere"))
            .help(format!("specify a node: {verb} {id} <node>"))),
    }
}

fn with_members(configuration: &Configuration, id: &str) -> Vec<String> {
    [members(configuration, id), vec![id.to_owned()]].concat()
}

/// The outermost container of a resource and everything in it: a constraint on any of them moves it.
fn relatives(configuration: &Configuration, id: &str) -> Vec<String> {
    with_members(configuration, &outermost(configuration, id))
}

/// The constraints that moves and bans of these resources have left, optionally only those about one node.
fn leftovers(configuration: &Configuration, ids: &[String], node: Option<&str>) -> Vec<String> {
    let mut all = configuration.objects();
    all.retain(|object| {
        let is_of = |id: &String| {
            is_leftover(object.element, id, node) || is_inherited(object.element, id, node)
        };
        object.kind == Kind::Location && ids.iter().any(is_of)
    });
    all.iter().map(|object| object.id.to_owned()).collect()
}
