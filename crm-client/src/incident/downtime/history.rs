//! The periods of each service, and the availability that they add up to.

use std::collections::BTreeMap;

use super::coverage::Coverage;
use crate::incident::spans::{self, OPEN, Span};
use crate::incident::types::{
    Availability, Outage, OutageKind, Period, PeriodState, ServiceAvailability, ServicePeriods,
};

/// An outage, and whether an administrator has asked for it.
#[derive(Clone, Debug)]
struct Entry {
    outage: Outage,
    is_planned: bool,
}

/// The states of all services over time.
#[derive(Clone, Debug, Default)]
pub struct ServiceHistory {
    pub coverage: Coverage,
    outages: BTreeMap<String, Vec<Entry>>,
}

/// What is known of a time. Where several hold, the greatest decides.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Evidence<'a> {
    RunsOn(&'a str),
    Observed,
    Unknown,
    Stopped { is_certain: bool },
    RanTwice { is_certain: bool },
    Down { is_certain: bool },
}

impl Entry {
    fn possible(&self) -> Span {
        (self.outage.began.earliest_ms, self.outage.ended.map_or(OPEN, |end| end.latest_ms))
    }

    fn certain(&self) -> Span {
        match self.outage.at_least_ms {
            0 => (0, 0),
            _ => {
                (self.outage.began.latest_ms, self.outage.ended.map_or(OPEN, |end| end.earliest_ms))
            }
        }
    }

    fn state(&self) -> PeriodState {
        match self.outage.kind {
            OutageKind::RanTwice => PeriodState::RanTwice,
            OutageKind::Unknown => PeriodState::Unknown,
            OutageKind::Down | OutageKind::WritesBlocked if !self.is_planned => PeriodState::Down,
            OutageKind::Down | OutageKind::WritesBlocked | OutageKind::Disabled => {
                PeriodState::Stopped
            }
        }
    }

    fn evidence(&self, is_certain: bool) -> Evidence<'static> {
        match self.state() {
            PeriodState::Down => Evidence::Down { is_certain },
            PeriodState::RanTwice => Evidence::RanTwice { is_certain },
            PeriodState::Stopped => Evidence::Stopped { is_certain },
            PeriodState::Up | PeriodState::Unknown => Evidence::Unknown,
        }
    }
}

/// The period for the evidence that holds throughout it.
fn period(holding: &BTreeMap<Evidence<'_>, usize>, (from_ms, to_ms): Span) -> Period {
    let is_observed = holding.contains_key(&Evidence::Observed);
    let (state, is_certain) = match holding.keys().next_back() {
        Some(Evidence::Down { is_certain }) => (PeriodState::Down, *is_certain),
        _ if !is_observed => (PeriodState::Unknown, true),
        Some(Evidence::RanTwice { is_certain }) => (PeriodState::RanTwice, *is_certain),
        Some(Evidence::Stopped { is_certain }) => (PeriodState::Stopped, *is_certain),
        Some(Evidence::Unknown) => (PeriodState::Unknown, true),
        _ => (PeriodState::Up, true),
    };

    let mut nodes = Vec::new();
    if matches!(state, PeriodState::Up | PeriodState::RanTwice) {
        for evidence in holding.keys() {
            if let Evidence::RunsOn(node) = evidence {
                nodes.push(node.to_string());
            }
        }
    }
    Period { state, from_ms, to_ms, is_certain, nodes }
}

/// The times in which a service was in one of the states that `is_meant`, as a union.
fn times(periods: &[Period], is_meant: impl Fn(PeriodState) -> bool) -> Vec<Span> {
    let meant = periods.iter().filter(|period| is_meant(period.state));
    spans::union(meant.map(|period| (period.from_ms, period.to_ms)))
}

impl ServiceHistory {
    pub fn add(&mut self, outage: Outage, is_planned: bool) {
        self.outages.entry(outage.service.clone()).or_default().push(Entry { outage, is_planned });
    }

    fn entries(&self, service: &str) -> &[Entry] {
        self.outages.get(service).map_or(&[], Vec::as_slice)
    }

    /// The upper bounds of a service's outages of one state, as a union.
    fn outages_in(&self, service: &str, state: PeriodState) -> Vec<Span> {
        let entries = self.entries(service).iter().filter(|entry| entry.state() == state);
        spans::union(entries.map(Entry::possible))
    }

    /// When a service may have been down although it was meant to run.
    fn unplanned(&self, service: &str) -> Vec<Span> {
        self.outages_in(service, PeriodState::Down)
    }

    /// The consecutive periods of a service, from its first start until now.
    fn periods_of(&self, service: &str, first_ms: u64) -> Vec<Period> {
        let coverage = &self.coverage;
        let mut known =
            Vec::from_iter(coverage.observed().iter().map(|span| (*span, Evidence::Observed)));
        known.extend(coverage.unmonitored(service).map(|span| (span, Evidence::Unknown)));
        known.extend(coverage.stays(service).map(|(node, span)| (span, Evidence::RunsOn(node))));
        for entry in self.entries(service) {
            known.push((entry.possible(), entry.evidence(false)));
            known.push((entry.certain(), entry.evidence(true)));
        }

        let mut edges = Vec::new();
        for ((from, until), evidence) in known.into_iter().filter(|(span, _)| span.0 < span.1) {
            edges.push((from, Some((evidence, true))));
            edges.push((until, Some((evidence, false))));
        }
        edges.push((OPEN, None));
        edges.sort_unstable_by_key(|(time, _)| *time);

        let mut periods: Vec<Period> = Vec::new();
        let mut holding = BTreeMap::new();
        let mut done = first_ms.max(coverage.began_ms().unwrap_or(OPEN));
        for (time, change) in edges {
            let until = time.min(coverage.now_ms());
            if done < until {
                let next = period(&holding, (done, until));
                match periods.last_mut().filter(|last| last.is_like(&next)) {
                    Some(last) => last.to_ms = until,
                    None => periods.push(next),
                }
                done = until;
            }

            if let Some((evidence, begins)) = change {
                let count: &mut usize = holding.entry(evidence).or_default();
                *count = if begins { *count + 1 } else { count.saturating_sub(1) };
                if *count == 0 {
                    holding.remove(&evidence);
                }
            }
        }
        periods
    }

    /// By default, the whole history.
    fn span(&self, from_ms: Option<u64>, to_ms: Option<u64>) -> Span {
        let until = to_ms.unwrap_or(OPEN).min(self.coverage.now_ms());
        let from = from_ms.or(self.coverage.began_ms()).unwrap_or(OPEN);
        (from.min(until), until)
    }

    pub fn periods(&self, from_ms: Option<u64>, to_ms: Option<u64>) -> Vec<ServicePeriods> {
        let (from, until) = self.span(from_ms, to_ms);
        let of_service = |(name, first_ms): (&str, u64)| {
            let mut periods = self.periods_of(name, first_ms);
            periods.retain(|period| period.to_ms > from && period.from_ms < until);
            ServicePeriods { service: name.into(), periods }
        };
        self.coverage.services().map(of_service).collect()
    }

    pub fn availability(&self, from_ms: Option<u64>, to_ms: Option<u64>) -> Availability {
        let span = self.span(from_ms, to_ms);
        let services = self.coverage.services();
        Availability {
            from_ms: span.0,
            to_ms: span.1,
            observed_ms: spans::total(spans::within(self.coverage.observed(), span)),
            services: services.map(|(name, first_ms)| self.sum_up(name, first_ms, span)).collect(),
        }
    }

    fn sum_up(&self, service: &str, first_ms: u64, span: Span) -> ServiceAvailability {
        let periods = self.periods_of(service, first_ms);
        let length = |times: &[Span]| spans::total(spans::within(times, span));
        let count = |times: &[Span]| spans::within(times, span).count() as u64;

        let down = times(&periods, |state| state == PeriodState::Down);
        let observed_ms = length(&times(&periods, |state| state != PeriodState::Unknown));
        let unplanned_ms = length(&down);

        let is_open = self.unplanned(service).last().is_some_and(|outage| outage.1 == OPEN);
        let ended = &down[..down.len().saturating_sub(usize::from(is_open))];
        let recoveries = Vec::from_iter(
            ended.iter().filter(|outage| (span.0..=span.1).contains(&outage.1)).copied(),
        );
        let recovery_count = recoveries.len() as u64;

        ServiceAvailability {
            service: service.into(),
            observed_ms,
            outages: count(&down),
            planned_outages: count(&self.outages_in(service, PeriodState::Stopped)),
            unplanned_ms,
            planned_ms: length(&times(&periods, |state| state == PeriodState::Stopped)),
            ran_twice_ms: length(&self.outages_in(service, PeriodState::RanTwice)),
            mean_recovery_ms: spans::total(recoveries).checked_div(recovery_count),
            ratio: (observed_ms > 0).then(|| 1.0 - unplanned_ms as f64 / observed_ms as f64),
        }
    }
}

impl Period {
    fn is_like(&self, other: &Period) -> bool {
        (self.state, self.is_certain, &self.nodes) == (other.state, other.is_certain, &other.nodes)
    }
}
