//! Moves the times of all histories to the asked node's clock.
//!
//! An event that two nodes have recorded is an *anchor*: it happened at the same moment on both. From an anchor, a
//! recorder's other events are placed by its daemon's uptime, so its wall clock does not matter. A *run* is the life of
//! one daemon, and a *segment* is a part of a run in which the wall clock did not jump.

use std::ops::Range;

use crm_api::event::Code;
use crm_api::proto::Event;

/// Members normally record an anchor within this time of each other. A smaller jump of a clock is ignored.
const JITTER_MS: i64 = 50;
/// Two clocks drift apart by at most one part in so many.
const DRIFT: i64 = 10_000;
/// How many anchors on each side of an event are compared. One that was recorded late is outvoted.
const VOTES: usize = 3;
/// Another node confirms a time of the asked node if it differs by less.
const AGREEMENT_MS: i64 = 1000;
/// A clock that jumps forward between events that are further apart may as well have been right: the machine may have been
/// suspended, which the uptime omits.
const BUSY_MS: i64 = 120_000;
/// Later times, which only a damaged file has, could overflow.
const LATEST: i64 = 1 << 48;

/// When one recorder has recorded an event.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stamp {
    pub(super) slot: usize,
    wall: i64,
    /// The uptime; the wall clock for an older release.
    tick: i64,
    has_uptime: bool,
    run: usize,
    segment: usize,
}

impl Stamp {
    /// The stamp of the event that follows `previous` in a history. Its slot is still to be set.
    pub(super) fn after(previous: Option<&Stamp>, event: &Event) -> Stamp {
        let number = |ms: u64| i64::try_from(ms).unwrap_or(LATEST).min(LATEST);
        let (wall, has_uptime) = (number(event.time_ms), event.uptime_ms != 0);
        let tick = if has_uptime { number(event.uptime_ms) } else { wall };
        let (run, segment) = previous.map_or((0, 0), |previous| {
            let is_new_run = tick < previous.tick
                || has_uptime != previous.has_uptime
                || event.code == Code::Started.name();
            let has_jumped = ((wall - tick) - (previous.wall - previous.tick)).abs() > JITTER_MS;
            (
                previous.run + usize::from(is_new_run),
                previous.segment + usize::from(is_new_run || has_jumped),
            )
        });
        Stamp { slot: 0, wall, tick, has_uptime, run, segment }
    }
}

/// A time on the asked node's clock.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Time {
    pub(super) ms: i64,
    /// None if it is not known.
    pub(super) error: Option<i64>,
}

/// Whether all recorders of an event record it at the same moment. A node records these before it sends them to the others.
pub(super) fn is_simultaneous(event: &Event) -> bool {
    !matches!(
        event.code(),
        Some(
            Code::Stalled
                | Code::StopRequested
                | Code::FencingNeeded
                | Code::FencingRequested
                | Code::DiskFailed
                | Code::DiskRecovered
                | Code::Output
        )
    )
}

/// The time of each slot. The first history is the asked node's, and has the first slots in their order.
pub(super) fn place(histories: &[Vec<Stamp>], is_anchor: &[bool]) -> Vec<Time> {
    let mut times: Vec<Option<Time>> = vec![None; is_anchor.len()];
    let Some((own, others)) = histories.split_first() else { return Vec::new() };
    place_own(own, others, is_anchor, &mut times);
    let runs = others.iter().flat_map(|history| history.chunk_by(|a, b| a.run == b.run));
    let mut waiting: Vec<&[Stamp]> = runs.collect();
    while !waiting.is_empty() {
        let count = waiting.len();
        // A run that shares nothing with the asked node may share events with one that has just been placed.
        waiting.retain(|run| !place_run(run, is_anchor, &mut times));
        if waiting.len() == count {
            place_unrelated(others, &mut times);
            break;
        }
    }
    times.into_iter().map(Option::unwrap_or_default).collect()
}

/// Another node has measured the time between two events of the asked node.
struct Witness {
    from: usize,
    to: usize,
    by_uptime: i64,
    by_wall: i64,
}

/// For each segment of the asked node, the measurements from its run to a later segment.
fn witnesses(own: &[Stamp], others: &[Vec<Stamp>], is_anchor: &[bool]) -> Vec<Vec<Witness>> {
    let segments = own.last().map_or(0, |last| last.segment + 1);
    let mut all: Vec<Vec<Witness>> = std::iter::repeat_with(Vec::new).take(segments).collect();
    for run in others.iter().flat_map(|history| history.chunk_by(|a, b| a.run == b.run)) {
        let shared: Vec<&Stamp> =
            run.iter().filter(|it| it.slot < own.len() && is_anchor[it.slot]).collect();
        let groups: Vec<_> =
            shared.chunk_by(|a, b| own[a.slot].segment == own[b.slot].segment).collect();
        for pair in groups.windows(2) {
            for (from, to) in pair[0].iter().rev().zip(pair[1]).take(VOTES) {
                let (by_uptime, by_wall) = (to.tick - from.tick, to.wall - from.wall);
                let between: Range<usize> = own[from.slot].segment..own[to.slot].segment;
                for segment in between {
                    all[segment].push(Witness { from: from.slot, to: to.slot, by_uptime, by_wall });
                }
            }
        }
    }
    all
}

/// The last segment keeps its times. An earlier one is moved if the clock has been set since.
fn place_own(own: &[Stamp], others: &[Vec<Stamp>], is_anchor: &[bool], times: &mut [Option<Time>]) {
    let witnesses = witnesses(own, others, is_anchor);
    let mut shifts = vec![0; witnesses.len()];
    let mut next: Option<&Stamp> = None;
    for segment in own.chunk_by(|a, b| a.segment == b.segment).rev() {
        let Some(last) = segment.last() else { continue };
        let (shift, error) = next.map_or((0, 0), |next| {
            let measured = witnesses[last.segment].iter().filter(|it| own[it.from].run == last.run);
            let measured = measured.map(|it| measured_shift(it, own, last, &shifts)).collect();
            choose_shift(last, next, shifts[next.segment], measured)
        });
        shifts[last.segment] = shift;
        for stamp in segment {
            times[stamp.slot] = Some(Time { ms: stamp.wall + shift, error: Some(error) });
        }
        next = segment.first();
    }
}

/// By how much the segment that ends with `last` must move according to a witness.
fn measured_shift(witness: &Witness, own: &[Stamp], last: &Stamp, shifts: &[i64]) -> i64 {
    let (from, to) = (&own[witness.from], &own[witness.to]);
    // If both wall clocks agree against the uptime, both machines were suspended.
    let walls_agree = (witness.by_wall - (to.wall - from.wall)).abs() <= AGREEMENT_MS;
    let was_suspended =
        walls_agree && from.segment == last.segment && witness.by_wall > witness.by_uptime;
    let elapsed = if was_suspended { witness.by_wall } else { witness.by_uptime };
    to.wall + shifts[to.segment] - elapsed + (last.tick - from.tick) - last.wall
}

/// The shift and its error for the segment that ends with `last`, and is followed by `next`.
fn choose_shift(last: &Stamp, next: &Stamp, next_shift: i64, mut measured: Vec<i64>) -> (i64, i64) {
    // With a larger shift, the segment would end after the next one begins.
    let most = next.wall + next_shift - last.wall;
    let gap = (next.run == last.run).then_some(next.tick - last.tick);
    let by_uptime =
        gap.map(|gap| most - gap).map(|shift| if shift.abs() <= JITTER_MS { 0 } else { shift });
    let distance = |shift: i64| measured.iter().map(|it| (it - shift).abs()).min();
    let mut candidates = by_uptime.into_iter().chain([0, next_shift]);
    let confirmed = candidates
        .find_map(|shift| Some((shift, distance(shift).filter(|it| *it <= AGREEMENT_MS)?)));
    let (shift, error) = match (confirmed, median(&mut measured), by_uptime) {
        (Some((shift, distance)), ..) => (shift, if distance > JITTER_MS { distance } else { 0 }),
        (None, Some(shift), _) => {
            (shift, JITTER_MS + measured.iter().map(|it| (it - shift).abs()).max().unwrap_or(0))
        }
        (None, None, Some(shift)) if most < 0 || gap.is_some_and(|gap| gap <= BUSY_MS) => {
            (shift, 0)
        }
        (None, None, _) => (0, 0),
    };
    (shift.min(most).clamp(-LATEST, LATEST), error)
}

fn median(values: &mut [i64]) -> Option<i64> {
    values.sort_unstable();
    values.get(values.len() / 2).copied()
}

/// Places the events of another node's run by the nearest anchors. Returns false if it has none yet.
fn place_run(run: &[Stamp], is_anchor: &[bool], times: &mut [Option<Time>]) -> bool {
    let placed = |only_anchors: bool| -> Vec<(usize, Time)> {
        let stamps = run.iter().enumerate().filter(|(_, it)| is_anchor[it.slot] || !only_anchors);
        stamps.filter_map(|(at, stamp)| Some((at, times[stamp.slot]?))).collect()
    };
    let mut anchors = placed(true);
    if anchors.is_empty() {
        // Other shared events are better than nothing.
        anchors = placed(false)
            .into_iter()
            .map(|(at, time)| (at, Time { error: None, ..time }))
            .collect();
    }
    for (at, stamp) in run.iter().enumerate().filter(|_| !anchors.is_empty()) {
        if times[stamp.slot].is_none() {
            let (before, after) =
                anchors.split_at(anchors.partition_point(|(anchor, _)| *anchor < at));
            let sides =
                [&before[before.len().saturating_sub(VOTES)..], &after[..after.len().min(VOTES)]];
            times[stamp.slot] = estimate(run, stamp, sides);
        }
    }
    !anchors.is_empty()
}

/// The nearer side decides. What the other anchors would make of it is within the error.
fn estimate(run: &[Stamp], stamp: &Stamp, sides: [&[(usize, Time)]; 2]) -> Option<Time> {
    // Across a jump of the wall clock, the uptime may have omitted a suspension.
    let is_close = |at: usize| run[at].segment == stamp.segment;
    let has_close = sides.iter().any(|side| side.iter().any(|(at, _)| is_close(*at)));
    let votes = |side: usize| {
        let usable = sides[side].iter().filter(move |(at, _)| is_close(*at) || !has_close);
        usable.map(|(at, time)| (stamp.tick - run[*at].tick, *time))
    };
    let distances =
        (0..2).filter_map(|side| Some((votes(side).map(|(since, _)| since.abs()).min()?, side)));
    let (distance, nearer) = distances.min()?;
    let ms = median(&mut Vec::from_iter(votes(nearer).map(|(since, time)| time.ms + since)))?;
    let mut errors = votes(0).chain(votes(1)).map(|(since, time)| {
        let disagreement = ((time.ms + since - ms).abs() - since.abs() / DRIFT).max(0);
        Some(time.error?.saturating_add(disagreement))
    });
    let error = errors.try_fold(0, |most: i64, error| Some(most.max(error?)));
    Some(Time { ms, error: error.map(|error| error.saturating_add(JITTER_MS + distance / DRIFT)) })
}

/// Runs without any anchor are moved as far as the recorder's next placed event, or else its last one.
fn place_unrelated(others: &[Vec<Stamp>], times: &mut [Option<Time>]) {
    for history in others {
        let last = history.iter().rev().find_map(|stamp| Some(times[stamp.slot]?.ms - stamp.wall));
        let mut shift = last.unwrap_or(0);
        for stamp in history.iter().rev() {
            let time =
                times[stamp.slot].get_or_insert(Time { ms: stamp.wall + shift, error: None });
            shift = time.ms - stamp.wall;
        }
    }
}
