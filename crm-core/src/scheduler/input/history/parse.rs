//! Entries of histories, in the order in which they happened (I-121 to I-128): from a document's
//! text, while it is read, or from its elements.

use std::cmp::Ordering;
use std::mem;
use std::sync::Arc;

use crate::cib::{Aside, Child, Element, Tag};
use crate::interner::{Interner, Sequence};
use crate::scalar::parse_int;
use crate::scheduler::model::{HistoryOp, Origin, Record, Task};

/// The histories of a document: for each `node_state`, in document order, its records in document
/// order.
#[derive(Debug, Default)]
pub struct Recorded {
    states: Vec<OfState>,
}

#[derive(Debug, Default)]
struct OfState {
    source: Source,
    records: Vec<Arc<Record>>,
}

/// What the records of a state were made of.
#[derive(Debug, Default)]
enum Source {
    /// They were taken out of a text.
    #[default]
    Text,
    List(Arc<Element>),
    /// The state had no list of histories.
    Absent,
}

impl Recorded {
    /// Reads the histories of a document that several questions will be asked about. They may also be
    /// about changed copies of it: what a copy still shares with the document is not read again.
    pub fn of(cib: &Element) -> Recorded {
        let mut recorder = Recorder::default();
        let states = cib.child("status").into_iter().flat_map(|s| s.children_named("node_state"));
        let of_state = |state: &Element| {
            let mut inside = state.child("lrm").into_iter().flat_map(Element::nodes);
            let list = inside.find_map(|child| match child {
                Child::Element(list) if list.name() == "lrm_resources" => Some(list.clone()),
                _ => None,
            });
            OfState {
                source: list.map_or(Source::Absent, Source::List),
                records: recorder.state(state),
            }
        };
        Recorded { states: states.map(of_state).collect() }
    }

    /// The records of the state at this place among all states, whose list of histories is `list`. `None`
    /// if that is not the list that was read.
    pub(super) fn of_state(&self, at: usize, list: &Element) -> Option<&[Arc<Record>]> {
        let state = self.states.get(at)?;
        let is_it = match &state.source {
            Source::Text => true,
            Source::List(known) => std::ptr::eq(&**known, list),
            Source::Absent => false,
        };
        is_it.then_some(&state.records)
    }
}

/// Makes records. While a document is read it takes the inside of each `lrm_resources` for
/// itself, the bulk of a large document, so that no element is made of it.
#[derive(Debug, Default)]
pub struct Recorder {
    interner: Repeated,
    recorded: Recorded,
    /// Open tags inside of `lrm_resources`.
    depth: usize,
    record: Option<Record>,
    /// The entries of the record that is being read, in document order.
    ops: Vec<HistoryOp>,
    /// The latest entry, be it part of a record or not.
    latest: HistoryOp,
}

impl Recorder {
    /// What was taken.
    pub fn finish(self) -> Recorded {
        self.recorded
    }

    /// The records of a state whose histories are elements.
    pub(super) fn state(&mut self, state: &Element) -> Vec<Arc<Record>> {
        let mut records = Vec::new();
        for history in list(state).into_iter().flat_map(|l| l.children_named("lrm_resource")) {
            let Some(record) = self.begin(history.attrs()) else { continue };
            for op in history.children_named("lrm_rsc_op") {
                let op = self.entry(HistoryOp::default(), op.attrs());
                self.ops.push(op);
            }
            records.push(self.settle(record));
        }
        records
    }

    /// A record without entries; `None` if it has no id.
    fn begin<'a>(
        &mut self,
        attributes: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> Option<Record> {
        let mut named = false;
        let mut record = Record {
            id: Arc::default(),
            class: None,
            provider: None,
            kind: None,
            container: None,
            shutdown_lock: 0,
            ops: Vec::new(),
            last_start: None,
            last_stop: None,
        };
        for (name, value) in attributes {
            let interner = &mut self.interner;
            match name {
                "id" => {
                    named = true;
                    record.id = interner.id(Ids::Resource, value);
                }
                "class" => record.class = Some(interner.share(Field::Class, value)),
                "provider" => record.provider = Some(interner.share(Field::Provider, value)),
                "type" => record.kind = Some(interner.share(Field::Type, value)),
                "container" => record.container = Some(interner.share(Field::Container, value)),
                "shutdown-lock" => record.shutdown_lock = parse_int(value).unwrap_or(0),
                _ => {}
            }
        }
        named.then_some(record)
    }

    /// An entry that is as another one but for some attributes.
    fn entry<'a>(
        &mut self,
        mut op: HistoryOp,
        attributes: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> HistoryOp {
        for (name, value) in attributes {
            if let Some(field) = Field::named(name) {
                field.set(&mut op, value, &mut self.interner);
            }
        }
        if !op.has_key {
            op.key = op.id.clone();
        }
        op
    }

    /// The record with its entries, which are complete.
    fn settle(&mut self, mut record: Record) -> Arc<Record> {
        // Reverse document order first, so that equal entries written later come first (I-126).
        record.ops = sort(self.ops.drain(..).rev().collect());
        active_range(&mut record);
        Arc::new(record)
    }
}

impl Aside for Recorder {
    fn takes(&mut self, open: &[Element]) -> bool {
        let [root, status, state, lrm, list] = open else { return false };
        let names = [status.name(), state.name(), lrm.name(), list.name()];
        // As for elements, only the first list of the first manager of a state counts.
        let taken = names == ["status", "node_state", "lrm", "lrm_resources"]
            && root.child("status").is_none()
            && state.child("lrm").is_none()
            && lrm.child("lrm_resources").is_none();
        if taken {
            let before = status.children_named("node_state").count();
            self.recorded.states.resize_with(before + 1, OfState::default);
        }
        taken
    }

    fn open(&mut self, tag: &Tag) {
        self.depth += 1;
        match (self.depth, tag.name()) {
            (1, "lrm_resource") => self.record = self.begin(tag.attributes()),
            (2, "lrm_rsc_op") => {
                // Most of an entry is as it was in the one before.
                let like =
                    if tag.is_alike() { mem::take(&mut self.latest) } else { HistoryOp::default() };
                self.latest = self.entry(like, tag.news());
                if self.record.is_some() {
                    self.ops.push(self.latest.clone());
                }
            }
            _ => {}
        }
    }

    fn close(&mut self) {
        self.depth -= 1;
        if self.depth == 0
            && let Some(record) = self.record.take()
        {
            let record = self.settle(record);
            if let Some(state) = self.recorded.states.last_mut() {
                state.records.push(record);
            }
        }
    }
}

/// The list of histories of a state.
pub(super) fn list(state: &Element) -> Option<&Element> {
    state.child("lrm").and_then(|lrm| lrm.child("lrm_resources"))
}

/// Shared texts, most of which are what they were in the record before.
#[derive(Debug, Default)]
struct Repeated {
    interner: Interner,
    latest: [Arc<str>; Field::COUNT],
    /// Of resources, of entries, of operations.
    ids: [Sequence; 3],
}

impl Repeated {
    fn share(&mut self, field: Field, text: &str) -> Arc<str> {
        let latest = &mut self.latest[field as usize];
        if **latest != *text {
            *latest = self.interner.share(text);
        }
        latest.clone()
    }

    fn id(&mut self, kind: Ids, text: &str) -> Arc<str> {
        self.interner.follow(&mut self.ids[kind as usize], text)
    }
}

/// Ids that come on every node in the same order.
#[derive(Clone, Copy)]
enum Ids {
    Resource,
    Entry,
    Operation,
}

/// An attribute of an entry, or of a record, that says something.
#[derive(Clone, Copy, Debug)]
enum Field {
    Class,
    Provider,
    Type,
    Container,
    Id,
    Key,
    Task,
    Interval,
    Call,
    Rc,
    Status,
    TransitionKey,
    Magic,
    OnNode,
    FeatureSet,
    ExitReason,
    LastChange,
    ExecTime,
    QueueTime,
    Digest,
    RestartDigest,
    SecureDigest,
    ForceRestart,
    SecureParams,
    MigrateSource,
    MigrateTarget,
}

impl Field {
    const COUNT: usize = Field::MigrateTarget as usize + 1;

    /// The attribute of an entry by this name.
    fn named(name: &str) -> Option<Field> {
        Some(match name {
            "id" => Field::Id,
            "operation_key" => Field::Key,
            "operation" => Field::Task,
            "interval" => Field::Interval,
            "call-id" => Field::Call,
            "rc-code" => Field::Rc,
            "op-status" => Field::Status,
            "transition-key" => Field::TransitionKey,
            "transition-magic" => Field::Magic,
            "on_node" => Field::OnNode,
            "crm_feature_set" => Field::FeatureSet,
            "exit-reason" => Field::ExitReason,
            "last-rc-change" => Field::LastChange,
            "exec-time" => Field::ExecTime,
            "queue-time" => Field::QueueTime,
            "op-digest" => Field::Digest,
            "op-restart-digest" => Field::RestartDigest,
            "op-secure-digest" => Field::SecureDigest,
            "op-force-restart" => Field::ForceRestart,
            "op-secure-params" => Field::SecureParams,
            "migrate_source" => Field::MigrateSource,
            "migrate_target" => Field::MigrateTarget,
            _ => return None,
        })
    }

    fn set(self, op: &mut HistoryOp, value: &str, interner: &mut Repeated) {
        let small =
            |default: i32| parse_int(value).and_then(|n| i32::try_from(n).ok()).unwrap_or(default);
        let mut shared = || Some(interner.share(self, value));
        match self {
            // Of records.
            Field::Class | Field::Provider | Field::Type | Field::Container => {}
            Field::Id => op.id = interner.id(Ids::Entry, value),
            Field::Key => {
                op.has_key = true;
                op.key = interner.id(Ids::Operation, value);
            }
            Field::Task => op.task = Some(Task::parse(value)),
            Field::Interval => {
                op.interval = parse_int(value).and_then(|n| u32::try_from(n).ok()).unwrap_or(0);
            }
            Field::Call => op.call = parse_int(value).unwrap_or(-1),
            Field::Rc => op.rc = small(-1),
            Field::Status => op.status = small(-2),
            Field::TransitionKey => op.target_rc = transition_key(value).map_or(-1, |key| key.2),
            Field::Magic => {
                let key = value.bytes().position(|b| b == b';');
                let key = key.and_then(|end| transition_key(&value[end + 1..]));
                op.origin = key.map(|(action, transition, _, uuid)| Origin {
                    action,
                    transition,
                    uuid: interner.share(self, uuid),
                });
            }
            Field::OnNode => op.on_node = shared(),
            Field::FeatureSet => op.feature_set = shared(),
            Field::ExitReason => {
                op.has_exit_reason = true;
                let said = if value.is_empty() { None } else { shared() };
                if op.rare().exit_reason != said {
                    op.rare_mut().exit_reason = said;
                }
            }
            Field::LastChange => op.last_change = parse_int(value),
            Field::ExecTime => op.exec_time = parse_int(value),
            Field::QueueTime => op.queue_time = parse_int(value),
            Field::Digest => op.digest = shared(),
            Field::RestartDigest => op.rare_mut().restart_digest = shared(),
            Field::SecureDigest => op.rare_mut().secure_digest = shared(),
            Field::ForceRestart => op.rare_mut().force_restart = shared(),
            Field::SecureParams => op.rare_mut().secure_params = shared(),
            Field::MigrateSource => op.rare_mut().migrate_source = shared(),
            Field::MigrateTarget => op.rare_mut().migrate_target = shared(),
        }
    }
}

/// Transition, expected result and author of `ACTION:TRANSITION:TARGETRC:UUID` (I-124).
fn transition_key(text: &str) -> Option<(u32, i64, i32, &str)> {
    let mut rest = text;
    let mut number = || {
        let end = rest.bytes().position(|b| b == b':')?;
        let number = rest[..end].parse::<i64>().ok();
        rest = &rest[end + 1..];
        number
    };
    let (action, transition, target) = (number()?, number()?, number()?);
    let action = u32::try_from(action).unwrap_or(0);
    Some((action, transition, i32::try_from(target).ok()?, rest))
}

/// Stable merge sort. The order is not total (I-125), so the standard sort may not be used; the
/// halves are those of Pacemaker, since with such an order they can make a difference.
fn sort(mut ops: Vec<HistoryOp>) -> Vec<HistoryOp> {
    // Hardly any resource has more, and so few need no other vectors.
    if ops.len() <= 2 {
        if let [a, b] = &mut *ops
            && compare(a, b, true) == Ordering::Greater
        {
            mem::swap(a, b);
        }
        return ops;
    }
    let mut left = ops;
    let right = left.split_off(left.len() / 2);
    let mut left = sort(left).into_iter().peekable();
    let mut right = sort(right).into_iter().peekable();
    let mut sorted = Vec::with_capacity(left.len() + right.len());
    while let (Some(a), Some(b)) = (left.peek(), right.peek()) {
        let side = if compare(a, b, true) == Ordering::Greater { &mut right } else { &mut left };
        sorted.extend(side.next());
    }
    sorted.extend(left);
    sorted.extend(right);
    sorted
}

/// Which entry is older (`Less`: `a` is older) (I-125, I-127). `same_node` is what to assume of
/// entries that do not say where they ran.
pub fn compare(a: &HistoryOp, b: &HistoryOp, same_node: bool) -> Ordering {
    let same_node = match (&a.on_node, &b.on_node) {
        (Some(a), Some(b)) => a.eq_ignore_ascii_case(b),
        _ => same_node,
    };
    if same_node && a.id == b.id {
        return Ordering::Equal;
    }
    if a.call == -1 && b.call == -1 {
        return Ordering::Equal;
    }
    if a.call >= 0 && b.call >= 0 {
        if same_node && a.call != b.call {
            return a.call.cmp(&b.call);
        }
        let time = |op: &HistoryOp| op.last_change.unwrap_or(-1);
        let (x, y) = (time(a), time(b));
        return if x >= 0 && x < y {
            Ordering::Less
        } else if y >= 0 && y < x {
            Ordering::Greater
        } else {
            Ordering::Equal
        };
    }
    pending_order(a, b)
}

/// Compares two entries of which exactly one is pending, by the transitions that they come from
/// (I-125, rule 5).
fn pending_order(a: &HistoryOp, b: &HistoryOp) -> Ordering {
    let (Some(x), Some(y)) = (&a.origin, &b.origin) else { return Ordering::Equal };
    if x.uuid != y.uuid || x.transition == y.transition {
        return if b.call == -1 { Ordering::Less } else { Ordering::Greater };
    }
    let older = |p: i64, q: i64| (p >= 0 && p < q) || q == -1;
    if older(x.transition, y.transition) {
        Ordering::Less
    } else if older(y.transition, x.transition) {
        Ordering::Greater
    } else {
        Ordering::Equal
    }
}

/// Finds the last start and the last stop, which tell whether the resource is active and since when
/// (I-128).
fn active_range(record: &mut Record) {
    let (mut start, mut stop) = (None, None);
    let (mut by_monitor, mut by_role): (Option<usize>, Option<usize>) = (None, None);
    for (at, op) in record.ops.iter().enumerate() {
        match &op.task {
            Some(Task::Stop) if op.status == 0 => stop = Some(at),
            Some(Task::Start | Task::MigrateFrom) => start = Some(at),
            Some(Task::Monitor) if by_monitor <= stop && (op.rc == 0 || op.rc == 8) => {
                by_monitor = Some(at);
            }
            Some(Task::Promote | Task::Demote) => by_role = Some(at),
            _ => {}
        }
    }
    record.last_start = start.or(by_role).or(by_monitor);
    record.last_stop = stop;
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::cib::{self, ParseLimits, parse};
    use crate::scheduler::model::Rare;

    /// Attributes of entries, as they may be there, with values that may follow each other.
    const PARTS: [&str; 24] = [
        " id='a'",
        " id='ab'",
        " operation_key='k_1'",
        " operation='start'",
        " operation='&lt;'",
        " operation='&lt;&gt;'",
        " interval='0'",
        " interval='10000'",
        " call-id='3'",
        " call-id='-1'",
        " rc-code='0'",
        " rc-code='x'",
        " transition-key='1:2:7:u'",
        " transition-key=''",
        " transition-magic='0:7;1:2:7:u'",
        " transition-magic='0'",
        " exit-reason=''",
        " exit-reason='it failed'",
        " on_node='ä'",
        " on_node='ö'",
        " last-rc-change='12'",
        " op-digest='d'",
        " op-restart-digest='r'",
        " migrate_source='m'",
    ];

    proptest! {
        /// What is taken out of a text, where an entry is mostly as the one before, is what its
        /// elements say.
        #[test]
        fn records_of_a_text_are_those_of_its_elements(
            tags in vec((0..12_usize, vec(0..PARTS.len(), 0..6)), 0..20)
        ) {
            let mut text = String::from("<lrm_resource id='A'>");
            for (tag, parts) in tags {
                // As documents have them: in order, none twice.
                let name = |part: &str| part.split('=').next().map(str::to_owned);
                let mut parts: Vec<&str> = parts.into_iter().map(|at| PARTS[at]).collect();
                parts.sort_unstable();
                parts.dedup_by_key(|part| name(part));
                let parts = parts.concat();
                text += &match tag {
                    0 => format!("</lrm_resource><lrm_resource{parts}>"),
                    1 => format!("<other{parts}/>"),
                    2 => format!(
                        "</lrm_resource><other><lrm_rsc_op{parts}/></other><lrm_resource id='B'>"
                    ),
                    _ => format!("<lrm_rsc_op{parts}/>"),
                };
            }
            let state = format!(
                "<node_state><lrm><lrm_resources>{text}</lrm_resource></lrm_resources></lrm>\
                 </node_state>"
            );
            let mut recorder = Recorder::default();
            let document = format!("<cib><status>{state}</status></cib>");
            cib::read(document.as_bytes(), ParseLimits::default(), &mut recorder).unwrap();
            let state = parse(&state).unwrap();
            let elements = Recorder::default().state(&state);
            // An entry that lost all that is rare is one without it.
            let nothing = format!("Some({:?})", Rare::default());
            let say = |records: &[Arc<Record>]| format!("{records:?}").replace(&nothing, "None");
            let taken = recorder.finish();
            let taken = taken.of_state(0, list(&state).unwrap()).unwrap();
            prop_assert_eq!(say(taken), say(&elements));
        }
    }

    #[test]
    fn histories_are_read_again_only_where_a_copy_has_others() {
        let state = "<node_state><lrm><lrm_resources><lrm_resource id='A'/></lrm_resources></lrm></node_state>";
        let document = parse(&format!("<cib><status>{state}{state}</status></cib>")).unwrap();
        let recorded = Recorded::of(&document);
        let mut copy = document.clone();
        copy.child_or_insert("configuration");
        let first = copy.child_mut("status").unwrap().child_mut("node_state").unwrap();
        first.at_mut(&["lrm", "lrm_resources", "lrm_resource"]).unwrap().set_attr("id", "B");
        let states = copy.child("status").unwrap().children();
        let lists = states.map(|state| list(state).unwrap()).enumerate();
        let known: Vec<bool> = lists.map(|(at, l)| recorded.of_state(at, l).is_some()).collect();
        assert_eq!(known, [false, true]);
    }

    fn ops(text: &str) -> Vec<String> {
        let xml = format!(
            "<node_state><lrm><lrm_resources><lrm_resource id='A'>{text}</lrm_resource>\
             </lrm_resources></lrm></node_state>"
        );
        let records = Recorder::default().state(&parse(&xml).unwrap());
        records[0].ops.iter().map(|op| op.id.to_string()).collect()
    }

    #[test]
    fn entries_sort_by_call_then_time_then_backwards() {
        // By call, then by time; equal entries that are written later come first (I-125, I-126).
        let order = ops("<lrm_rsc_op id='c' operation='x' call-id='7' last-rc-change='20'/>\
             <lrm_rsc_op id='b' operation='x' call-id='7' last-rc-change='10'/>\
             <lrm_rsc_op id='a' operation='x' call-id='3'/>");
        assert_eq!(order, ["a", "b", "c"]);
        let equal = ops("<lrm_rsc_op id='a' operation='x' call-id='7'/>\
             <lrm_rsc_op id='b' operation='x' call-id='7'/>");
        assert_eq!(equal, ["b", "a"]);
    }

    #[test]
    fn pending_entries_sort_by_transition() {
        // A pending entry has no call number, so the number of its transition decides (I-125, rule
        // 5).
        let uuid = "00000000-0000-0000-0000-000000000000";
        let order = |pending: i64| {
            ops(&format!(
                "<lrm_rsc_op id='p' operation='start' call-id='-1' \
                 transition-magic='-1:193;1:{pending}:0:{uuid}'/>\
                 <lrm_rsc_op id='s' operation='stop' call-id='5' \
                 transition-magic='0:0;1:5:0:{uuid}'/>"
            ))
        };
        assert_eq!(order(4), ["p", "s"]);
        assert_eq!(order(5), ["s", "p"]);
        assert_eq!(order(6), ["s", "p"]);
        assert_eq!(order(-1), ["s", "p"]);
    }
}
