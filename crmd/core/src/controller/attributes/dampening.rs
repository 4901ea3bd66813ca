//! Dampening of transient attributes: values that are set close together take effect together.
//!
//! `attrd_updater --delay` delays a value. Every member learns it at once, from an ordered message. When the delay
//! expires on the member that set it, the pending values of that attribute on all nodes take effect in one step. Nodes
//! that lose a common router one after the other are thus compared only once all have noticed.
//!
//! Pending values are not part of the replica. The message that applies them carries them, so that a member that has
//! joined meanwhile does the same as the others.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_messaging::proto::peer::AttributeChange;

/// Values that have not taken effect yet.
#[derive(Clone, Debug, Default)]
pub(super) struct Dampening {
    /// By attribute and node.
    waiting: BTreeMap<(String, String), AttributeChange>,
    /// The delay of each attribute, as a client of any member last set it.
    delays: BTreeMap<String, Duration>,
    /// When this node applies the pending values of each attribute.
    due: BTreeMap<String, Duration>,
    /// The newest value that was announced since the members synchronized; none once it is superseded. Unlike `waiting`, this
    /// is the same on all members, so the replica may depend on it.
    agreed: BTreeMap<(String, String), Option<AttributeChange>>,
}

/// How many values may be pending. Further ones take effect at once.
const MAX_WAITING: usize = 4096;

impl Dampening {
    /// The delay of an attribute. The requested one is used if the attribute has none yet, or with `change`.
    pub(super) fn delay(
        &mut self,
        name: &str,
        requested: Option<Duration>,
        change: bool,
    ) -> Duration {
        match (requested, self.delays.get(name)) {
            (Some(requested), None) => self.remember(name, requested),
            (Some(requested), Some(_)) if change => self.remember(name, requested),
            (_, Some(known)) => *known,
            (None, None) => Duration::ZERO,
        }
    }

    fn remember(&mut self, name: &str, delay: Duration) -> Duration {
        if self.delays.len() < MAX_WAITING || self.delays.contains_key(name) {
            self.delays.insert(name.to_string(), delay);
        }
        delay
    }

    /// A value has been announced; `due` is set on the member that ends its wait.
    pub(super) fn announced(&mut self, change: &AttributeChange, due: Option<Duration>) {
        let key = (change.name.clone(), change.node.clone());
        if self.agreed.len() < MAX_WAITING || self.agreed.contains_key(&key) {
            self.agreed.insert(key.clone(), Some(change.clone()));
        }
        self.waiting.insert(key, change.clone());
        if let Some(due) = due {
            self.due.entry(change.name.clone()).or_insert(due);
        }
    }

    /// The pending attributes of a node, with their values; none for a deletion.
    pub(super) fn waiting<'a>(
        &'a self,
        node: &'a str,
    ) -> impl Iterator<Item = (&'a str, Option<&'a str>)> {
        let is = move |change: &&AttributeChange| change.node == node;
        self.waiting.values().filter(is).map(|c| (&*c.name, c.value.as_deref()))
    }

    /// Whether any value of this attribute waits.
    pub(super) fn knows(&self, name: &str) -> bool {
        self.waiting.keys().any(|(of, _)| of == name)
    }

    /// Drops the pending values of a node that has departed.
    pub(super) fn forget(&mut self, node: &str) {
        self.waiting.retain(|(_, of), _| of != node);
    }

    /// Makes the pending values of an attribute due now.
    pub(super) fn end_wait(&mut self, name: &str, now: Duration) {
        if self.knows(name) {
            self.due.insert(name.to_string(), now);
        }
    }

    /// Makes all pending values due now.
    pub(super) fn end_all_waits(&mut self, now: Duration) {
        self.due.extend(self.waiting.keys().map(|(name, _)| (name.clone(), now)));
    }

    /// Whether no more values may wait.
    pub(super) fn is_full(&self) -> bool {
        self.waiting.len() >= MAX_WAITING
    }

    /// A value has taken effect, which supersedes the pending one of its node. A dampened value supersedes only itself: a
    /// newer one may have been announced while the message that ends its wait was on its way.
    pub(super) fn settled(&mut self, change: &AttributeChange) {
        let key = (change.name.clone(), change.node.clone());
        let supersedes = |waiting: &AttributeChange| {
            !change.damped
                || AttributeChange { request: change.request, ..waiting.clone() } == *change
        };
        if self.waiting.get(&key).is_some_and(supersedes) {
            self.waiting.remove(&key);
        }
        if let Some(newest) = self.agreed.get_mut(&key) {
            newest.take_if(|newest| supersedes(newest));
        }
    }

    /// Whether this dampened value, or a newer one, has taken effect already. Several members may end the same wait.
    pub(super) fn is_outdated(&self, change: &AttributeChange) -> bool {
        change.damped && self.agreed.get(&(change.name.clone(), change.node.clone())) == Some(&None)
    }

    /// The members have synchronized. Some may have missed the earlier announcements.
    pub(super) fn on_sync(&mut self) {
        self.agreed.clear();
    }

    /// When the next wait ends here.
    pub(super) fn wake_at(&self) -> Option<Duration> {
        self.due.values().min().copied()
    }

    /// The values of every attribute whose wait is over.
    pub(super) fn take_due(&mut self, now: Duration) -> Vec<AttributeChange> {
        let over: Vec<String> =
            self.due.iter().filter(|(_, at)| now >= **at).map(|(name, _)| name.clone()).collect();
        self.due.retain(|name, _| !over.contains(name));
        let is_over = |name: &String| over.contains(name);
        self.waiting.iter().filter(|((n, _), _)| is_over(n)).map(|(_, c)| c.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(node: &str, value: &str) -> AttributeChange {
        AttributeChange {
            node: node.into(),
            name: "pingd".into(),
            value: Some(value.into()),
            ..Default::default()
        }
    }

    const S: fn(u64) -> Duration = Duration::from_secs;

    #[test]
    fn values_of_all_nodes_take_effect_when_the_first_wait_is_over() {
        let mut dampening = Dampening::default();
        dampening.announced(&change("n1", "1"), Some(S(5)));
        dampening.announced(&change("n1", "0"), Some(S(7)));
        dampening.announced(&change("n2", "0"), None);
        assert_eq!(dampening.wake_at(), Some(S(5)));
        assert_eq!(dampening.take_due(S(4)), []);
        assert_eq!(dampening.take_due(S(5)), [change("n1", "0"), change("n2", "0")]);
        assert_eq!(dampening.wake_at(), None);
        dampening.settled(&change("n1", "0"));
        dampening.announced(&change("n2", "1"), Some(S(9)));
        assert_eq!(dampening.take_due(S(9)), [change("n2", "1")]);
    }

    #[test]
    fn a_delay_is_kept_until_it_is_changed() {
        let mut dampening = Dampening::default();
        assert_eq!(dampening.delay("a", None, false), S(0));
        assert_eq!(dampening.delay("a", Some(S(5)), false), S(5));
        assert_eq!(dampening.delay("a", Some(S(9)), false), S(5));
        assert_eq!(dampening.delay("a", None, false), S(5));
        assert_eq!(dampening.delay("a", Some(S(9)), true), S(9));
    }
}
