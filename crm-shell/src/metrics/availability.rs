//! The availability of the services as metrics. They need the whole history, so the exporter computes them in the background.

use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crm_client::access::{self, Access};
use crm_client::history::History;
use crm_client::incident::{self, Availability, ServiceAvailability};

use super::prometheus::Page;

/// The period that the metrics cover.
const WINDOW_MS: u64 = 30 * 86_400_000;
/// How often the exporter reads the history.
const MAX_AGE: Duration = Duration::from_secs(60);

/// The metrics of the last 30 days. If the history cannot be read, only `crm_history_readable` says so.
pub fn read(access: &mut dyn Access) -> String {
    let now = u64::try_from(jiff::Timestamp::now().as_millisecond()).unwrap_or(0);
    let analysis = incident::read(&mut History::default(), access).ok();
    text(analysis.map(|it| it.availability(Some(now.saturating_sub(WINDOW_MS)), None)).as_ref())
}

fn text(availability: Option<&Availability>) -> String {
    let mut page = Page(String::new());
    let help = "Whether the history could be read for the availability of services.";
    page.single("crm_history_readable", "gauge", help, u8::from(availability.is_some()));
    let Some(Availability { services, .. }) = availability else { return page.0 };
    fn seconds(ms: u64) -> f64 {
        ms as f64 / 1e3
    }
    type Pick = fn(&ServiceAvailability) -> Option<f64>;
    let plain: [(&str, &str, Pick); 4] = [
        ("crm_service_availability_ratio", "Observed time without unplanned downtime", |it| {
            it.ratio
        }),
        ("crm_service_observed_seconds", "Time that the history covers", |it| {
            Some(seconds(it.observed_ms))
        }),
        ("crm_service_mean_recovery_seconds", "Mean duration of unplanned outages", |it| {
            it.mean_recovery_ms.map(seconds)
        }),
        ("crm_service_ran_twice_seconds", "Time on more nodes than allowed", |it| {
            Some(seconds(it.ran_twice_ms))
        }),
    ];
    for (name, help, pick) in plain {
        page.metric(name, "gauge", &format!("{help}, in the last 30 days."));
        for (service, value) in services.iter().filter_map(|it| Some((it, pick(it)?))) {
            page.value(name, &[("service", &service.service)], value);
        }
    }
    type Pair = fn(&ServiceAvailability) -> [f64; 2];
    let by_kind: [(&str, &str, Pair); 2] = [
        ("crm_service_outages", "Outages", |it| [it.outages as f64, it.planned_outages as f64]),
        ("crm_service_downtime_seconds", "Upper bound of the downtime", |it| {
            [it.unplanned_ms, it.planned_ms].map(seconds)
        }),
    ];
    for (name, help, pick) in by_kind {
        page.metric(name, "gauge", &format!("{help}, in the last 30 days."));
        for service in services {
            for (kind, value) in ["unplanned", "planned"].into_iter().zip(pick(service)) {
                page.value(name, &[("service", &service.service), ("kind", kind)], value);
            }
        }
    }
    page.0
}

/// The newest metrics, for a process that is scraped repeatedly.
#[derive(Default)]
pub struct Cache {
    text: String,
    asked_at: Option<Instant>,
    update: Option<JoinHandle<String>>,
}

impl Cache {
    /// Starts an update if the metrics are old, and returns the previous ones. They are empty until the first has ended.
    pub fn get(&mut self) -> &str {
        if let Some(update) = self.update.take_if(|it| it.is_finished()) {
            self.text = update.join().unwrap_or_else(|_| text(None));
        }
        if self.update.is_none() && self.asked_at.is_none_or(|time| time.elapsed() >= MAX_AGE) {
            self.update =
                std::thread::Builder::new().spawn(|| read(access::origin().as_mut())).ok();
            self.asked_at = Some(Instant::now());
        }
        &self.text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_has_its_downtime_by_kind_and_no_mean_without_an_outage() {
        let service = ServiceAvailability {
            service: "db".into(),
            planned_ms: 1500,
            ratio: Some(1.0),
            ..Default::default()
        };
        let page = text(Some(&Availability { services: vec![service], ..Default::default() }));
        assert!(
            page.contains("crm_service_downtime_seconds{service=\"db\",kind=\"planned\"} 1.5\n"),
            "{page}"
        );
        assert!(page.contains("crm_service_availability_ratio{service=\"db\"} 1\n"), "{page}");
        assert!(!page.contains("crm_service_mean_recovery_seconds{"), "{page}");
        assert!(text(None).ends_with("crm_history_readable 0\n"));
    }
}
