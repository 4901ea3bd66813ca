//! The coordinator's duty: it renews the prediction and the record of runs, records lasting states in the history, and sends notifications.
//!
//! What it has to remember is in the [`Ledger`], of which every member has a copy.

mod ledger;
mod legacy;
mod states;
mod survey;

use std::time::Duration;

use crm_api::observation::{Order, Output};
use crm_api::proto::{Event, EventQuery};
use crm_client::access::Access;
use crm_client::incident::{self, Analysis};
use crm_client::notifications;
use crm_client::problems::{Assessment, Daemon};
use crm_client::service::{Runs, Service};
use crm_core::cib::{Element, upgrade};
use crm_core::redact::{self, Concealer};

use self::ledger::Ledger;
use self::states::Situation;
use self::survey::Survey;
use crate::alarms::{Alarms, News, View};
use crate::notify::Message;
use crate::{Result, history};

/// How long the prediction for a large cluster may take.
const BUDGET: Duration = Duration::from_secs(120);
/// A partition with quorum raises the serial number at least by this much, so that its ledger replaces that of a minority.
const QUORATE_STEP: u64 = 1 << 20;
/// The events of this many seconds are searched for short runs. That covers a watch that was delayed or killed.
const RECENT_S: i64 = 600;
/// The most events that are searched.
const RECENT_EVENTS: u32 = 10_000;

pub fn run(access: &mut dyn Access, order: &Order) -> Result<Output> {
    let stored = access.observations()?;
    let previous: Ledger = serde_json::from_slice(&stored.ledger).unwrap_or_default();
    let operations = recent_operations(access)?;
    let cib = upgrade(&access.cib()?)?;
    let daemon = Daemon::ask(access).ok_or("there is no daemon")?;
    let (state, now) = (daemon.reply.clone()?, crm_client::predict::now());
    if state.dc != state.local_node && !order.is_deputy {
        return Ok(Output::default());
    }
    // A large cluster is not simulated while it is recovering.
    let budget = if state.idle { BUDGET } else { Duration::ZERO };
    let assessment =
        Assessment::new(&cib, Some(&daemon), now).with_protection(Some(&daemon), budget);
    let recipients = notifications::recipients(&cib);
    let has_outage = assessment.services.iter().any(Service::has_outage);
    let needs_history = has_outage || !recipients.is_empty() || has_recorded_states(access)?;
    let analysis =
        if needs_history { incident::read(&mut history()?, access)? } else { Analysis::default() };

    let mut ledger = previous.clone();
    for replaced in order.replaced_ledgers.iter().filter_map(|json| serde_json::from_str(json).ok())
    {
        ledger.merge(replaced);
    }

    let now_ms = now.unsigned_abs().saturating_mul(1000);
    ledger.bulletin.runs.update(&assessment.cluster, &operations, state.idle, now_ms);

    let situation = Situation {
        services: &assessment.services,
        problems: &assessment.problems,
        is_idle: state.idle,
        is_quorate: state.quorate,
        now,
    };
    let changes = ledger.states.update(&situation, analysis.open_states());
    ledger.states.date_outages(&analysis.down_since());
    ledger.states.publish(&mut ledger.bulletin);

    let mut survey: Survey = serde_json::from_str(&order.cache).unwrap_or_default();
    let mut news = News::default();
    if recipients.is_empty() {
        ledger.alarms = None;
    } else {
        let (observed, incidents) = (&daemon.observed, &analysis.incidents);
        let view = View::new(&assessment, &state, observed, survey.problems(), incidents, now);
        let first_alarms = || Alarms::new(&view, legacy::open_alarms(&stored.ledger));
        news = ledger.alarms.get_or_insert_with(first_alarms).update(&view);
    }

    conceal_secrets(&mut news.messages, &cib);
    ledger.bulletin.undelivered = ledger.queues.deliver(&recipients, &news.messages, &state, now);

    // A member that is slow to answer must not delay a message.
    let waits = [ledger.queues.due_in(now), changes.again_in, news.again_in];
    let again_in = waits.into_iter().flatten().min();
    let is_at_rest = state.idle && state.quorate && news.messages.is_empty();
    if is_at_rest && !recipients.is_empty() {
        survey.renew(&assessment, access, now);
    }

    ledger.bulletin.forecast = assessment.forecast.or(ledger.bulletin.forecast);
    let serial = next_serial(stored.ledger_serial, state.quorate, now);
    if ledger != previous {
        ledger.note_write(&state.local_node, serial);
    }

    Ok(Output {
        again_in_ms: again_in.map(|seconds| seconds.unsigned_abs() * 1000),
        ledger: (ledger != previous).then_some((serial, serde_json::to_string(&ledger)?)),
        events: changes.events,
        cache: serde_json::to_string(&survey)?,
        ..Output::default()
    })
}

/// Of two nodes that have had quorum one after the other, as around a blackout, the later one knows which alarms are open.
fn next_serial(serial: u64, is_quorate: bool, now: i64) -> u64 {
    if !is_quorate {
        return serial.saturating_add(1);
    }

    let by_time = now.unsigned_abs().saturating_mul(QUORATE_STEP);
    serial.saturating_add(QUORATE_STEP).max(by_time)
}

fn conceal_secrets(messages: &mut [Message], cib: &Element) {
    let Some(concealer) = Concealer::new(&[redact::RULE.into()]) else { return };
    let concealer = concealer.knowing(cib);

    for text in messages.iter_mut().flat_map(|message| [&mut message.subject, &mut message.body]) {
        *text = concealer.conceal(text).into_owned();
    }
}

fn recent_operations(access: &mut dyn Access) -> Result<Vec<Event>> {
    let since = crm_client::predict::now().saturating_sub(RECENT_S);
    let query = EventQuery {
        kinds: Runs::EVENT_KINDS.map(String::from).into(),
        since_ms: since.unsigned_abs().saturating_mul(1000),
        limit: RECENT_EVENTS,
        recent_only: true,
        ..EventQuery::default()
    };
    Ok(access.events(&query)?)
}

fn has_recorded_states(access: &mut dyn Access) -> Result<bool> {
    let query = EventQuery {
        kinds: vec!["service".into()],
        limit: 1,
        recent_only: true,
        ..EventQuery::default()
    };
    Ok(!access.events(&query)?.is_empty())
}
