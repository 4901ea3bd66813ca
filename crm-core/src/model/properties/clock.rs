//! The time at which a running cluster evaluates the rules of property sets.
//!
//! Members reach a date at different moments, yet must agree on whether there is fencing. They therefore use the time of
//! the last commit, in the time zone of the coordinator. When a rule would give another result by the coordinator's wall
//! clock, it makes an empty commit. A rule thus changes a property as an administrator does: at one position in the
//! message order, and only with quorum.
//!
//! A node that is unreachable misses that commit. If it has left while fencing was enabled, it enforces no lease, so no
//! date disables fencing until that node has been fenced or has returned.

use jiff::civil::DateTime;
use jiff::tz::Offset;

use super::{FENCING, Properties, SET, section};
use crate::cib::Element;
use crate::rules::Moment;
use crate::scheduler::model::Release;

/// The format of `cib-last-written`, which the daemon writes in UTC.
pub const COMMIT_TIME_FORMAT: &str = "%a %b %e %H:%M:%S %Y";
/// The attribute of a `node_state` with the last time that the node is known to have used, in seconds of the epoch.
const LEFT_AT: &str = "rules-evaluated-at";
/// The element of the status that pins a document.
const PIN: &str = "property_rules";
/// The set that has the coordinator's offset from UTC, and the name of that value.
const ZONE_SET: &str = "crm-rule-clock";
const ZONE: &str = "utc-offset-seconds";

/// The time for the rules.
#[derive(Clone, Copy, Debug)]
pub(super) enum Reading {
    /// A time that the caller has chosen.
    Free(Moment),
    /// The cluster's own.
    Committed { epoch: i64, keeps_fencing: bool },
}

impl Reading {
    pub(super) fn moment(self) -> Moment {
        match self {
            Reading::Free(now) => now,
            Reading::Committed { epoch, .. } => Moment { epoch, offset: 0 },
        }
    }

    /// Whether an absent node still counts on being fenced.
    pub(super) fn keeps_fencing(self) -> bool {
        matches!(self, Reading::Committed { keeps_fencing: true, .. })
    }
}

/// The time of the last commit, in seconds of the epoch.
pub fn last_commit(cib: &Element) -> i64 {
    let parse = |text| DateTime::strptime(COMMIT_TIME_FORMAT, text).ok();
    let time = cib.attr("cib-last-written").and_then(parse);
    time.and_then(|time| Offset::UTC.to_timestamp(time).ok()).map_or(0, |time| time.as_second())
}

fn evaluate(cib: &Element, epoch: i64) -> Properties<'_> {
    let reading = Reading::Committed { epoch, keeps_fencing: false };
    Properties::resolve(cib, section(cib), || (reading, Release::of(cib)))
}

pub(super) fn read(cib: &Element) -> Reading {
    pinned(cib).unwrap_or_else(|| {
        let states = cib.child("status").into_iter().flat_map(Element::children);
        let mut times = states.filter_map(|state| state.attr(LEFT_AT)?.parse().ok());
        let keeps_fencing = times.any(|epoch| evaluate(cib, epoch).is_on(FENCING));
        Reading::Committed { epoch: last_commit(cib), keeps_fencing }
    })
}

pub(super) fn pinned(root: &Element) -> Option<Reading> {
    let pin = root.at(&["status", PIN])?;
    let keeps_fencing = pin.attr("keeps-fencing").is_some();
    Some(Reading::Committed { epoch: pin.attr("time")?.parse().ok()?, keeps_fencing })
}

pub(super) fn offset_in(config: &Element) -> Option<i32> {
    let set = config.children().find(|set| set.id() == Some(ZONE_SET))?;
    let pair = set.children().find(|pair| pair.attr("name") == Some(ZONE))?;
    pair.attr("value")?.parse().ok()
}

/// Makes the scheduler read from `input` the properties that are in force in `cib`, whenever it runs.
pub fn pin(cib: &Element, input: &mut Element) {
    if !Properties::in_force(cib).has_rules() {
        return;
    }
    let reading = read(cib);
    let mut pin = Element::new(PIN).with("time", reading.moment().epoch.to_string());
    if reading.keeps_fencing() {
        pin.set_attr("keeps-fencing", "true");
    }
    let status = input.child_or_insert("status");
    status.retain(|part| part.name() != PIN);
    status.push(pin);
}

/// The time by which a node that leaves now counts on being fenced; none if no date can change that.
pub(crate) fn time_of_departure(cib: &Element) -> Option<i64> {
    let properties = Properties::in_force(cib);
    (properties.has_rules() && properties.is_on(FENCING)).then(|| last_commit(cib))
}

/// Records such a time in a `node_state`, unless it has an earlier one, or erases it.
pub(crate) fn record_departure(state: &mut Element, time: Option<i64>) {
    match time {
        Some(_) if state.attr(LEFT_AT).is_some() => {}
        Some(time) => state.set_attr(LEFT_AT, time.to_string()),
        None => _ = state.remove_attr(LEFT_AT),
    }
}

/// The document that the coordinator has to commit, if its wall clock gives another result than the cluster's clock.
pub fn advanced(cib: &Element, now: Moment) -> Option<Element> {
    let before = evaluate(cib, last_commit(cib));
    let is_same_zone = section(cib).and_then(offset_in).unwrap_or(0) == now.offset;
    if !before.has_rules() || (is_same_zone && before.sets == evaluate(cib, now.epoch).sets) {
        return None;
    }
    let mut new = cib.clone();
    // The commit fills in the time.
    new.set_attr("cib-last-written", "");
    if !is_same_zone {
        let config = new.at_mut(&["configuration", "crm_config"])?;
        config.retain(|set| set.id() != Some(ZONE_SET));
        let pair = Element::new("nvpair").with("id", format!("{ZONE_SET}-offset"));
        let pair = pair.with("name", ZONE).with("value", now.offset.to_string());
        config.push(Element::new(SET).with("id", ZONE_SET).with_child(pair));
    }
    Some(new)
}

/// The document as it will be once the cluster's clock has reached this time.
pub fn at(cib: &Element, time: Moment) -> Element {
    let mut later = advanced(cib, time).unwrap_or_else(|| cib.clone());
    let status = later.child_or_insert("status");
    status.retain(|part| part.name() != PIN);
    status.push(Element::new(PIN).with("time", time.epoch.to_string()));
    later
}
