//! The *watch*: the part of the observer that runs on the coordinator (DC), or on a deputy if the coordinator cannot.
//!
//! Each run renews the prediction and the record of where each primitive was active, records lasting warnings
//! of agents in the event history, and sends notifications. What it has to remember is in the [`Ledger`], of which every
//! member has a copy.
//!
//! A *run* is one short-lived process, which the daemon starts with an [`Order`] after events and every 30 s. The
//! daemon stores the ledger and the events of its [`Output`]. See docs/design/observer.md.
//!
//! - The *prediction*, or forecast, is what the loss of each node would do to the services.
//! - An *alarm* is a problem of which the *recipients* in the CIB are notified when it begins and ends; see [`Alarms`].
//! - The *bulletin* is the part of the ledger that clients read.
//! - The [`Survey`] caches the problems that only a query of all members finds.
//! - Each version of the ledger has a *serial number*, and the members keep the version with the highest one.

mod degradations;
mod ledger;
mod legacy;
mod survey;

use std::time::Duration;

use crm_api::event::Code;
use crm_api::observation::{Order, Output};
use crm_api::proto::{Event, EventQuery};
use crm_client::access::Access;
use crm_client::incident::{self, Analysis};
use crm_client::notifications;
use crm_client::problems::{Assessment, Daemon, maintenance};
use crm_client::service::Runs;
use crm_core::cib::{Element, upgrade};
use crm_core::redact::{self, Concealer};

use self::degradations::Changes;
use self::ledger::Ledger;
use self::survey::Survey;
use crate::alarms::{Alarms, News, View};
use crate::notify::Message;
use crate::{Result, history};

/// How long the prediction for a large cluster may take.
const PREDICTION_BUDGET: Duration = Duration::from_secs(120);
/// A partition with quorum raises the serial number at least by this much, and a minority only by 1. When the two meet
/// again, the ledger of the partition with quorum therefore replaces the other.
const QUORATE_STEP: u64 = 1 << 20;
/// The events of this many seconds are searched for resources that ran only briefly. That covers a watch that was
/// delayed or killed.
const RECENT_S: i64 = 600;
/// The maximum number of events that are searched.
const RECENT_EVENTS: u32 = 10_000;

/// Runs the watch once. The output has the new ledger if that has changed, and the events to record.
pub fn run(access: &mut dyn Access, order: &Order) -> Result<Output> {
    let stored = access.observations()?;
    // A missing ledger, as before the first run, or an unreadable one is replaced by an empty one.
    let previous: Ledger = serde_json::from_slice(&stored.ledger).unwrap_or_default();

    // `Runs::update` requires that the CIB is read after the events.
    let operations = recent_operations(access)?;
    let cib = upgrade(&access.cib()?)?;
    let daemon = Daemon::ask(access).ok_or("there is no daemon")?;
    let daemon_state = daemon.reply.clone()?;
    let now = crm_client::predict::now();

    let is_coordinator = daemon_state.dc == daemon_state.local_node;
    if !is_coordinator && !order.is_deputy {
        return Ok(Output::default());
    }

    // A large cluster is not simulated while it is recovering.
    let budget = if daemon_state.idle { PREDICTION_BUDGET } else { Duration::ZERO };
    let assessment =
        Assessment::new(&cib, Some(&daemon), now).with_protection(Some(&daemon), budget);

    let recipients = notifications::recipients(&cib);
    // The history is analyzed only if this run needs it: to notify of incidents, or to end a degradation.
    let needs_history = !recipients.is_empty() || has_recent_degradation(access)?;
    let analysis =
        if needs_history { incident::read(&mut history()?, access)? } else { Analysis::default() };

    let mut ledger = previous.clone();
    merge_replaced_ledgers(&mut ledger, order);
    ledger.bulletin.runs.update(
        &assessment.cib,
        &assessment.cluster,
        &operations,
        daemon_state.idle,
        to_millis(now),
    );
    for (node, report) in &daemon.observed.reports {
        // A time in the future comes from a clock that was wrong.
        if let Some(installed_at) = report.installed_at.filter(|time| *time <= now) {
            ledger.bulletin.runs.forget_before(node, to_millis(installed_at));
        }
    }

    let maintenances = maintenance::notices(&assessment, &assessment.problems);
    let since = &mut ledger.bulletin.maintenance_since;
    since.retain(|name, _| maintenances.contains_key(name));
    for name in maintenances.into_keys() {
        since.entry(name).or_insert(now);
    }

    // A minority does not know what the other nodes run, so it records nothing.
    let Assessment { problems, services, .. } = &assessment;
    let changes = match daemon_state.quorate {
        true => ledger.degradations.update(problems, services, analysis.open_states(), now),
        false => Changes::default(),
    };

    // The cache is empty in the first run.
    let mut survey: Survey = serde_json::from_str(&order.cache).unwrap_or_default();
    let mut news = if recipients.is_empty() {
        ledger.alarms = None;
        News::default()
    } else {
        let incidents = &analysis.incidents;
        let view = View::new(
            &assessment,
            &daemon_state,
            &daemon.observed,
            survey.problems(),
            incidents,
            now,
        );
        update_alarms(&mut ledger, &view, &stored.ledger)
    };

    conceal_secrets(&mut news.messages, &cib);
    // This sends the new and the queued messages, and returns why some still wait.
    ledger.bulletin.undelivered =
        ledger.queues.deliver(&recipients, &news.messages, &daemon_state, now);

    let waits_s = [ledger.queues.due_in(now), changes.again_in, news.again_in];
    let next_run_in_s = waits_s.into_iter().flatten().min();

    // The survey waits for a quiet run, because a member that is slow to answer must not delay a message.
    let is_quiet = daemon_state.idle && daemon_state.quorate && news.messages.is_empty();
    if is_quiet && !recipients.is_empty() {
        survey.renew(&assessment, access, now);
    }

    // Without a new prediction, as when there was no budget for one, the bulletin keeps the last.
    if let Some(forecast) = assessment.forecast {
        ledger.bulletin.forecast = Some(forecast);
    }

    let serial = next_serial(stored.ledger_serial, daemon_state.quorate, now);
    let has_changed = ledger != previous;
    if has_changed {
        ledger.record_write(&daemon_state.local_node, serial);
    }
    let ledger_json = serde_json::to_string(&ledger)?;

    Ok(Output {
        again_in_ms: next_run_in_s.map(|seconds| seconds.unsigned_abs() * 1000),
        ledger: has_changed.then_some((serial, ledger_json)),
        events: changes.events,
        cache: serde_json::to_string(&survey)?,
        ..Output::default()
    })
}

/// Merges the members' ledgers that differ from the newest one, as after a partition. Unreadable ones are skipped.
fn merge_replaced_ledgers(ledger: &mut Ledger, order: &Order) {
    for json in &order.replaced_ledgers {
        if let Ok(replaced) = serde_json::from_str(json) {
            ledger.merge(replaced);
        }
    }
}

/// Updates the alarms in the ledger, and returns the messages to send. `stored_json` is the ledger as it was read.
fn update_alarms(ledger: &mut Ledger, view: &View, stored_json: &[u8]) -> News {
    let alarms = ledger.alarms.get_or_insert_with(|| {
        // This list is empty, except after an upgrade from release 0.4, whose open alarms still need their end.
        let inherited = legacy::open_alarms(stored_json);
        Alarms::new(view, inherited)
    });
    alarms.update(view)
}

fn to_millis(seconds: i64) -> u64 {
    seconds.unsigned_abs().saturating_mul(1000)
}

/// The serial number for the next version of the ledger. The version with the highest number replaces the others.
///
/// With quorum, the number also grows with the time. If two nodes have had quorum one after the other, as around a
/// blackout, the later one knows which alarms are open, so its ledger has to win.
fn next_serial(serial: u64, is_quorate: bool, now: i64) -> u64 {
    if !is_quorate {
        return serial.saturating_add(1);
    }

    let by_time = now.unsigned_abs().saturating_mul(QUORATE_STEP);
    serial.saturating_add(QUORATE_STEP).max(by_time)
}

/// Masks the CIB's secrets in the messages, because those leave the cluster.
fn conceal_secrets(messages: &mut [Message], cib: &Element) {
    // This is `None` only for an empty list of patterns.
    let Some(concealer) = Concealer::new(&[redact::RULE.into()]) else { return };
    let concealer = concealer.knowing(cib);

    for text in messages.iter_mut().flat_map(|message| [&mut message.subject, &mut message.body]) {
        *text = concealer.conceal(text).into_owned();
    }
}

/// The recent operation results and membership changes, from which [`Runs`] is updated.
fn recent_operations(access: &mut dyn Access) -> Result<Vec<Event>> {
    let since = crm_client::predict::now().saturating_sub(RECENT_S);
    let query = EventQuery {
        kinds: Runs::EVENT_KINDS.map(String::from).into(),
        since_ms: to_millis(since),
        limit: RECENT_EVENTS,
        recent_only: true,
        ..EventQuery::default()
    };
    Ok(access.events(&query)?)
}

/// Whether the recent history has the beginning of a degradation, which may have to be ended.
fn has_recent_degradation(access: &mut dyn Access) -> Result<bool> {
    let query = EventQuery {
        kinds: vec!["service".into()],
        limit: RECENT_EVENTS,
        recent_only: true,
        ..EventQuery::default()
    };
    let events = access.events(&query)?;
    Ok(events.iter().any(|event| event.code() == Some(Code::ServiceDegraded)))
}
