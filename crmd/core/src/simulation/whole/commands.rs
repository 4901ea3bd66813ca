//! D8: an administrator's command restarts nothing that it need not.

use crm_core::cib::{Element, parse};

use super::*;
use crate::simulation::chaos::{parameter, prefer};
use crate::simulation::edits::{remove_meta, request_restart, set_meta, set_node_attribute};

/// A name, and a function that issues the command through a node. It returns the resources that may start or stop.
type Command = (&'static str, fn(&mut World, NodeId) -> Vec<String>);

/// Commands that change no placement, even without stickiness.
const NEUTRAL: &[Command] = &[
    ("cleanup", |w, node| {
        w.clean_up(node, "", true);
        Vec::new()
    }),
    ("refresh", |w, node| {
        w.clean_up(node, "", false);
        Vec::new()
    }),
    ("refresh of a dependency", |w, node| {
        for id in ["c", "disk", "p"] {
            w.clean_up(node, id, false);
            w.rest();
        }
        Vec::new()
    }),
    ("reload", |w, node| {
        w.reload(node);
        Vec::new()
    }),
    ("unrelated settings", |w, node| {
        w.set_own_transient(node, "load", "1");
        commit(w, node, |it| set_property(it, "cluster-recheck-interval", Some("5min")));
        commit(w, node, |it| set_meta(it, "g", "migration-threshold", "9"));
        Vec::new()
    }),
    ("maintenance mode", |w, node| {
        set_and_clear(w, node, |it, value| set_property(it, "maintenance-mode", value));
        Vec::new()
    }),
];

/// Commands that change how many resources the nodes have to share. Without stickiness, the scheduler would rebalance.
const PLACING: &[Command] = &[
    ("node maintenance", |w, node| {
        let home = format!("n{}", w.location("c"));
        set_and_clear(w, node, |it, value| set_node_attribute(it, &home, "maintenance", value));
        Vec::new()
    }),
    ("unmanage", |w, node| {
        set_and_clear(w, node, |it, value| match value {
            Some(_) => set_meta(it, "g", "is-managed", "false"),
            None => remove_meta(it, "g", "is-managed"),
        });
        Vec::new()
    }),
    ("parameter change", |w, node| {
        commit(w, node, |it| parameter(it, "new"));
        vec!["a".into()]
    }),
    ("move", |w, node| {
        commit(w, node, |it| prefer(it, &format!("n{node}")));
        commit(w, node, |it| prefer(it, ""));
        vec!["b".into()]
    }),
    ("stop and start", |w, node| {
        commit(w, node, |it| set_meta(it, "b", "target-role", "Stopped"));
        commit(w, node, |it| remove_meta(it, "b", "target-role"));
        vec!["b".into()]
    }),
    ("restart", |w, node| {
        commit(w, node, |it| request_restart(it, "g"));
        vec!["c".into(), "d".into()]
    }),
    ("new resource", |w, node| {
        let new = "<primitive id='new' class='ocf' provider='heartbeat' type='Dummy'/>";
        commit(w, node, |it| it.child_or_insert("resources").push(parse(new).unwrap()));
        vec!["new".into()]
    }),
    ("standby", |w, node| {
        let (name, hosted) = (format!("n{node}"), w.runs_on(node));
        set_and_clear(w, node, |it, value| set_node_attribute(it, &name, "standby", value));
        hosted
    }),
];

const STICKINESS: Command = ("stickiness", |w, node| {
    let set = "<meta_attributes id='sticky'>\
        <nvpair id='sticky-value' name='resource-stickiness' value='50'/></meta_attributes>";
    commit(w, node, |it| it.child_or_insert("rsc_defaults").push(parse(set).unwrap()));
    Vec::new()
});

/// What the runs count for the commands.
pub fn expected() -> impl Iterator<Item = String> {
    NEUTRAL.iter().chain(PLACING).map(|(name, _)| format!("checked command: {name}"))
}

/// Commits a change to a healthy cluster, and waits for its effects.
fn commit(w: &mut World, node: NodeId, edit: impl FnOnce(&mut Element)) {
    let id = w.change(node, edit);
    w.rest();
    assert!(w.acknowledged(id), "a healthy cluster refuses a commit: {:?}", w.troubles());
}

/// Turns a setting on, probes everything again, and removes the setting.
fn set_and_clear(w: &mut World, node: NodeId, set: impl Fn(&mut Element, Option<&str>)) {
    commit(w, node, |it| set(it, Some("true")));
    w.clean_up(node, "", false);
    w.rest();
    commit(w, node, |it| set(it, None));
}

impl Run {
    /// Issues commands in a cluster that has recovered from its faults, with whatever history these have left.
    pub(super) fn check_commands(&mut self) {
        self.check_one_of(NEUTRAL);
        self.check_one_of(&[STICKINESS]);
        self.check_one_of(PLACING);
    }

    fn check_one_of(&mut self, commands: &[Command]) {
        let options = commands.iter().map(|command| (command.0, 1, command));
        let (name, issue) = crm_sim::choose(self.w.random(u64::MAX), options).unwrap();
        let node = self.any_node();
        let w = &mut self.w;
        w.trace(node, format_args!("command: {name}"));
        let fencings = |w: &World| {
            (w.fence_calls.len(), w.listed().into_iter().map(|it| w.power_losses(it)).sum::<u64>())
        };
        let (known, before) = (w.operations.len(), fencings(w));
        let affected = issue(w, node);
        w.rest();
        let is_needless = |(_, _, operation): &&(u64, NodeId, String)| {
            operation.split_once(' ').is_some_and(|(action, id)| {
                matches!(action, "start" | "stop" | "promote" | "demote" | "migrate_to")
                    && !affected.iter().any(|affected| affected == id)
            })
        };
        let needless: Vec<_> = w.operations[known..].iter().filter(is_needless).collect();
        assert!(needless.is_empty(), "D8: {name} causes {needless:?}");
        assert_eq!(fencings(w), before, "D8: {name} causes a fencing");
        w.all_run_once(&SERVICES);
        w.seen.note(format!("checked command: {name}"));
    }
}
