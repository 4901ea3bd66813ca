//! Finds the incident that explains each gap in the history of a service. It may divide a gap, but drops none.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use crm_api::event::Code;

use super::downtime::{Downtime, Gap, LAG_MS, Repair, State};
use super::log::Log;
use super::phases::Marks;
use super::services::Catalog;
use super::threads::{Kind, Threads};
use super::types::{Outage, OutageKind, Phases};

/// What an incident begins with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    Thread(usize),
    /// An event that belongs to no thread which could explain an outage.
    Event(usize),
}

/// An outage, with the events that the incident mentions.
pub struct Found {
    pub outage: Outage,
    /// The operation that has chosen the service's next node.
    pub recovered_by: Option<usize>,
    /// The coordinator's record that nothing was under way that would end it.
    pub reported_by: Option<usize>,
}

/// A gap, or a part of one, with its explanation.
struct Piece<'a> {
    gap: Gap<'a>,
    origin: Origin,
    reported_by: Option<usize>,
}

/// For each service, the failed operations that begin a thread: when each began, and the thread.
type Setbacks = HashMap<usize, Vec<(u64, usize)>>;

/// The outages of each incident, the most important first. Also moves operations to the thread whose damage they repair.
pub fn explain(
    log: &Log<'_>,
    catalog: &Catalog,
    threads: &mut Threads<'_>,
    downtime: &Downtime<'_>,
) -> BTreeMap<Origin, Vec<Found>> {
    let mut setbacks = Setbacks::new();
    for repair in downtime.repairs() {
        if let Some(thread) = assign(log, threads, repair) {
            let began = log.operation_began(repair.result);
            setbacks.entry(repair.service).or_default().push((began, thread));
        }
    }

    let mut reports: HashMap<usize, Vec<&State>> = HashMap::new();
    for state in downtime.states.iter().filter(|state| state.code == Code::ServiceDown) {
        state.services.iter().for_each(|service| reports.entry(*service).or_default().push(state));
    }

    let explainer = Explainer { log, threads, setbacks, reports };
    let mut pieces = Vec::from_iter(downtime.gaps.iter().flat_map(|gap| explainer.divide(gap)));
    continue_outages(log, threads, &mut pieces);

    let mut groups: BTreeMap<(Origin, usize, OutageKind), Vec<Piece<'_>>> = BTreeMap::new();
    for piece in pieces {
        let origin = match piece.origin {
            Origin::Thread(thread) => Origin::Thread(threads.incident(thread)),
            event @ Origin::Event(_) => event,
        };
        groups.entry((origin, piece.gap.service, piece.gap.kind)).or_default().push(piece);
    }

    let marks = Marks::new(log, catalog, threads);
    let mut found: BTreeMap<Origin, Vec<Found>> = BTreeMap::new();
    for ((origin, service, kind), pieces) in groups {
        let service = &catalog.services[service];
        let incident = match origin {
            Origin::Thread(thread) => Some(thread),
            Origin::Event(_) => None,
        };

        for Piece { gap, reported_by, .. } in join(pieces) {
            let phases = match kind {
                OutageKind::RanTwice => Phases::default(),
                _ => marks.divide(incident, service.circle, gap.possible, gap.noticed),
            };
            let recovered_by = gap.recovered_by;
            let outage = gap.into_outage(&service.name, phases, log.now);
            found.entry(origin).or_default().push(Found { outage, recovered_by, reported_by });
        }
    }

    for all in found.values_mut() {
        all.sort_by_key(|Found { outage, .. }| {
            (outage.kind, outage.ended.is_some(), Reverse(outage.at_most_ms))
        });
    }
    found
}

/// Moves an operation to the thread whose damage it repairs, whatever has finally allowed that. Returns its thread if it is
/// an ordered operation that has failed without such damage.
fn assign(log: &Log<'_>, threads: &mut Threads<'_>, repair: &Repair) -> Option<usize> {
    let own = threads.of_event(repair.result);
    let is_vague = own.is_none_or(|thread| threads.get(thread).kind < Kind::Request);

    let of_instance = repair.of_instance.and_then(|sign| threads.of_event(sign));
    let of_part = repair.of_part.and_then(|sign| threads.of_event(sign));
    let damage = of_instance.or(of_part.filter(|thread| is_vague || threads.is_failure(*thread)));

    if !log.facts[repair.result].is_failed_operation() {
        threads.reassign(repair.result, damage?);
        return None;
    }

    let own = own?;
    if threads.get(own).root != repair.result || threads.get(own).ordered_by.is_none() {
        return None;
    }

    // Another attempt to repair the same damage has failed.
    let Some(earlier) = damage.filter(|thread| threads.is_failure(*thread)) else {
        return Some(own);
    };
    threads.append(own, earlier);
    None
}

/// A start does not end an outage if the service gives no answer afterwards. The wait for that answer and a failed check
/// therefore belong to the same incident.
fn continue_outages(log: &Log<'_>, threads: &mut Threads<'_>, pieces: &mut [Piece<'_>]) {
    pieces.sort_by_key(|piece| (piece.gap.service, piece.gap.possible));
    // By service: the origin of its latest outage, the end of that, and whether it is a wait for the first answer.
    let mut latest: HashMap<usize, (Origin, u64, bool)> = HashMap::new();

    for piece in pieces.iter_mut().filter(|piece| piece.gap.kind == OutageKind::Down) {
        let (from, mut until) = piece.gap.possible;

        let sign = &log.facts[piece.gap.sign];

        if let Some(&(Origin::Thread(earlier), end, is_wait)) = latest.get(&piece.gap.service)
            && from <= end.saturating_add(LAG_MS)
            && (threads.is_failure(earlier) || is_wait)
        {
            until = until.max(end);
            match piece.origin {
                Origin::Event(_) if sign.is(Code::ServiceDown) => {
                    piece.origin = Origin::Thread(earlier);
                }
                Origin::Thread(own) if sign.is_unserved() => {
                    // A late and a missing answer both reach back to the start, so either may come first.
                    let incidents = [own, earlier].map(|thread| threads.incident(thread));
                    threads.append(incidents[0].max(incidents[1]), incidents[0].min(incidents[1]));
                }
                _ => {}
            }
        }
        latest.insert(piece.gap.service, (piece.origin, until, sign.awaits_answer()));
    }
}

/// Joins the pieces of a service's parts that touch each other.
fn join(mut pieces: Vec<Piece<'_>>) -> Vec<Piece<'_>> {
    pieces.sort_by_key(|piece| piece.gap.possible);
    pieces.dedup_by(|next, kept| {
        let touches = next.gap.possible.0 <= kept.gap.possible.1;
        if touches {
            kept.gap.absorb(&mut next.gap);
            kept.reported_by = kept.reported_by.or(next.reported_by);
        }
        touches
    });
    pieces
}

struct Explainer<'e, 'l, 't> {
    log: &'e Log<'l>,
    threads: &'e Threads<'t>,
    setbacks: Setbacks,
    /// The recorded outages of each service.
    reports: HashMap<usize, Vec<&'e State>>,
}

impl Explainer<'_, '_, '_> {
    fn divide<'a>(&self, gap: &Gap<'a>) -> Vec<Piece<'a>> {
        let whole = Piece { gap: gap.clone(), origin: self.origin(gap), reported_by: None };
        if gap.kind != OutageKind::Down {
            return vec![whole];
        }

        let by_cause = self.pass_to_setback(whole).into_iter();
        let mut pieces = Vec::from_iter(by_cause.flat_map(|piece| self.pass_to_report(piece)));
        for piece in &mut pieces {
            let is_requested = self.request_behind(piece).is_some() && piece.reported_by.is_none();
            if gap.ends_unwanted && is_requested {
                piece.gap.kind = OutageKind::Disabled;
            }
        }
        pieces
    }

    fn origin(&self, gap: &Gap<'_>) -> Origin {
        let thread = self.threads.of_event(gap.sign);

        // The orderly start of one node explains nothing on another.
        let sign = &self.log.facts[gap.sign];
        let is_foreign =
            sign.is(Code::Started) && !sign.is_reset() && !gap.from.contains(sign.subject());
        let thread = thread.filter(|thread| !is_foreign || self.threads.is_failure(*thread));
        thread.map_or(Origin::Event(gap.sign), Origin::Thread)
    }

    /// The thread of a piece, unless that is a failure.
    fn request_behind(&self, piece: &Piece<'_>) -> Option<usize> {
        let Origin::Thread(thread) = piece.origin else { return None };
        (!self.threads.is_failure(thread)).then_some(thread)
    }

    /// If an operation fails during a planned outage, the rest is unplanned. If it is part of the same change, all of it is.
    fn pass_to_setback<'a>(&self, piece: Piece<'a>) -> Vec<Piece<'a>> {
        let (from, until) = piece.gap.possible;
        let setbacks = self.setbacks.get(&piece.gap.service).map_or(&[][..], Vec::as_slice);
        let next = setbacks.get(setbacks.partition_point(|(time, _)| *time < from));
        let during = next.filter(|(time, _)| *time < until);
        let Some((request, &(time, failure))) = self.request_behind(&piece).zip(during) else {
            return vec![piece];
        };

        let order = self.threads.get(failure).ordered_by.map(|thread| self.threads.resolve(thread));
        let is_same_change = order == Some(self.threads.resolve(request));
        piece.hand_over(if is_same_change { from } else { time }, Origin::Thread(failure))
    }

    /// A planned outage that leaves a service without a node is unplanned. The time in which the service was disabled stays
    /// planned, even if it cannot start afterwards.
    fn pass_to_report<'a>(&self, piece: Piece<'a>) -> Vec<Piece<'a>> {
        let (from, until) = piece.gap.possible;
        let mut reports = self.reports.get(&piece.gap.service).into_iter().flatten();
        let report =
            reports.find(|state| state.span.0 < until && from <= self.log.facts[state.first].time);
        let Some(report) = report.filter(|state| state.first != piece.gap.sign) else {
            return vec![piece];
        };

        let began = report.span.0;
        let is_immediate = piece.gap.begun_by().saturating_add(2 * LAG_MS) >= began;
        if is_immediate || self.request_behind(&piece).is_none() {
            return vec![Piece { reported_by: Some(report.first), ..piece }];
        }

        let mut pieces = piece.hand_over(began - LAG_MS, Origin::Event(report.first));
        pieces.iter_mut().skip(1).for_each(|rest| rest.gap.noticed = Some(began));
        pieces
    }
}

impl<'a> Piece<'a> {
    /// Gives everything from `time` on to another origin.
    fn hand_over(self, time: u64, origin: Origin) -> Vec<Piece<'a>> {
        let (from, until) = self.gap.possible;
        let rest = Piece { gap: self.gap.part((time, until)), origin, reported_by: None };
        if time == from {
            return vec![rest];
        }
        vec![Piece { gap: self.gap.part((from, time)), ..self }, rest]
    }
}
