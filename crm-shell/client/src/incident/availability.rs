//! The availability of services, over the time in which their state is known: a daemon ran, or they were down.

use std::collections::{BTreeMap, HashMap};

use crm_api::event::{Code, PreviousEnd};
use serde::{Deserialize, Serialize};

use super::lives::Replay;
use super::log::Log;
use super::services::Catalog;
use super::spans::{self, OPEN, Span};
use super::types::{Availability, Class, Incident, Outage, OutageKind, ServiceAvailability};

/// What a history has observed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Coverage {
    /// When at least one daemon was recording.
    observed: Vec<Span>,
    /// When each configured service first ran.
    services: BTreeMap<String, u64>,
    now: u64,
}

/// When each daemon ran. One that has crashed counts until its last sign of life.
fn observed(log: &Log<'_>) -> Vec<Span> {
    let (mut all, mut running) = (Vec::new(), HashMap::<&str, Span>::new());
    running.extend(
        (log.since > 0 && log.skipped.is_empty())
            .then_some((&*log.merged.node, (log.since, log.since))),
    );
    for fact in log.facts.iter().filter(|it| it.id != 0) {
        // A daemon that the supervisor has replaced ran until shortly before.
        let is_replaced =
            matches!(PreviousEnd::named(&fact.action), PreviousEnd::Crash | PreviousEnd::Hang);
        if fact.is(Code::Started) && !is_replaced {
            all.extend(
                running
                    .remove(fact.subject())
                    .map(|(from, to)| (from, to.max(fact.last_alive().unwrap_or(0)))),
            );
        }
        for recorder in fact.recorders {
            running.entry(recorder).or_insert((fact.time, fact.time)).1 = fact.time;
        }
        if fact.is(Code::Stopped) {
            all.extend(running.remove(fact.subject()));
        }
    }
    let until_now =
        |(node, span): (&str, Span)| if log.knows(node) { (span.0, log.now) } else { span };
    spans::union(all.into_iter().chain(running.into_iter().map(until_now)))
}

impl Coverage {
    pub fn new(log: &Log<'_>, catalog: &Catalog, replay: &Replay<'_>) -> Coverage {
        let mut first = vec![None; catalog.services.len()];
        for part in catalog.parts.iter().filter(|it| it.is_needed) {
            first[part.service] = Some(OPEN);
        }
        for life in &replay.lives {
            let time = &mut first[catalog.parts[life.part].service];
            *time = time.map(|it: u64| it.min(life.up.latest_ms));
        }
        let has_cib = catalog.services.iter().any(|it| it.is_configured);
        let all = catalog.services.iter().zip(first).filter(|(it, _)| it.is_configured || !has_cib);
        let services = all.filter_map(|(it, first)| Some((it.name.clone(), first?))).collect();
        Coverage { observed: observed(log), services, now: log.now }
    }

    /// Adds what an earlier part of the history has observed.
    pub fn after(mut self, earlier: Coverage) -> Coverage {
        for (name, first) in &mut self.services {
            *first = earlier.services.get(name).copied().filter(|it| *it != OPEN).unwrap_or(*first);
        }
        self.observed = spans::union(earlier.observed.into_iter().chain(self.observed));
        self
    }

    /// The incidents before this time are no longer known.
    pub fn forget_before(&mut self, time: u64) {
        self.observed = spans::within(&self.observed, (time, OPEN)).collect();
    }

    /// How much of the unplanned outages has fallen into time without a daemon, at most.
    pub fn unobserved_downtime_ms(&self, incidents: &[Incident]) -> u64 {
        let failures = incidents.iter().filter(|it| it.class == Class::Failure);
        let outages = failures.flat_map(|it| &it.outages).filter(|it| it.kind == OutageKind::Down);
        let all = spans::union(
            outages.map(|it| (it.began.earliest_ms, it.ended.map_or(self.now, |it| it.latest_ms))),
        );
        let unobserved = |span: &Span| {
            span.1
                .saturating_sub(span.0)
                .saturating_sub(spans::total(spans::within(&self.observed, *span)))
        };
        all.iter().map(unobserved).sum()
    }

    pub fn availability(
        &self,
        incidents: &[Incident],
        from_ms: Option<u64>,
        to_ms: Option<u64>,
    ) -> Availability {
        let to_ms = to_ms.unwrap_or(OPEN).min(self.now);
        let from_ms = from_ms.or(self.observed.first().map(|it| it.0)).unwrap_or(OPEN).min(to_ms);
        let mut outages: HashMap<&str, Vec<(Class, &Outage)>> = HashMap::new();
        for incident in incidents {
            incident
                .outages
                .iter()
                .for_each(|it| outages.entry(&it.service).or_default().push((incident.class, it)));
        }
        let services = self.services.iter().map(|(name, first)| {
            let outages = outages.get(name.as_str()).map_or(&[][..], Vec::as_slice);
            self.of_service(name, outages, (from_ms.max(*first), to_ms))
        });
        let observed_ms = spans::total(spans::within(&self.observed, (from_ms, to_ms)));
        Availability { from_ms, to_ms, observed_ms, services: services.collect() }
    }

    fn of_service(
        &self,
        name: &str,
        outages: &[(Class, &Outage)],
        period: Span,
    ) -> ServiceAvailability {
        let select =
            |is_meant: &dyn Fn(Class, OutageKind) -> bool| {
                let meant = outages.iter().filter(|(class, it)| is_meant(*class, it.kind));
                spans::union(meant.map(|(_, it)| {
                    (it.began.earliest_ms, it.ended.map_or(OPEN, |it| it.latest_ms))
                }))
            };
        let is_unplanned = |class, kind| class != Class::Planned && kind == OutageKind::Down;
        let unplanned = select(&is_unplanned);
        let planned =
            select(&|class, kind| kind != OutageKind::RanTwice && !is_unplanned(class, kind));
        let known = spans::union(self.observed.iter().chain(&unplanned).copied());
        let observed = |span: Span| spans::total(spans::within(&known, span));
        let downtime = |all: &[Span]| spans::within(all, period).map(observed).sum::<u64>();
        let count = |all: &[Span]| spans::within(all, period).count() as u64;
        let ended = unplanned.iter().copied().filter(|it| (period.0..=period.1).contains(&it.1));
        let recoveries: Vec<u64> = ended.map(observed).collect();
        let (observed_ms, unplanned_ms) = (observed(period), downtime(&unplanned));
        ServiceAvailability {
            service: name.into(),
            observed_ms,
            outages: count(&unplanned),
            planned_outages: count(&planned),
            unplanned_ms,
            planned_ms: downtime(&select(&|_, kind| kind != OutageKind::RanTwice))
                .saturating_sub(unplanned_ms),
            ran_twice_ms: downtime(&select(&|_, kind| kind == OutageKind::RanTwice)),
            mean_recovery_ms: recoveries.iter().sum::<u64>().checked_div(recoveries.len() as u64),
            ratio: (observed_ms > 0).then(|| 1.0 - unplanned_ms as f64 / observed_ms as f64),
        }
    }
}
