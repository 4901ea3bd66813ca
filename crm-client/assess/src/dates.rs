//! The times at which the rules of a configuration have other results than now.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::rules::{Context, Moment, Rule};

const HOUR: i64 = 3_600;
/// How far ahead the rules are evaluated: a leap year.
const HOURS: i64 = 366 * 24;
/// The most date expressions that are evaluated.
const EXPRESSIONS: usize = 64;
/// The most times that are returned.
const TIMES: usize = 8;

/// The first full hour with each combination of results of the date expressions in the configuration.
pub fn other_times(cib: &Element, now: Moment) -> Vec<Moment> {
    let dates = cib.child("configuration").into_iter().flat_map(Element::descendants);
    let dates = dates.filter(|element| element.name() == "date_expression").take(EXPRESSIONS);
    let alone = |date: &Element| Rule::parse(&Element::new("rule").with_child(date.clone()), &Some);
    let rules: Vec<Rule> = dates.map(alone).collect();
    if rules.is_empty() {
        return Vec::new();
    }
    let results = |now: Moment| -> Vec<bool> {
        rules
            .iter()
            .map(|rule| rule.evaluate(&Context { now, ..Context::default() }).holds)
            .collect()
    };
    let mut seen = BTreeSet::from([results(now)]);
    let hour = now.epoch - (now.epoch + i64::from(now.offset)).rem_euclid(HOUR);
    let times = (1..=HOURS).map(|hours| Moment { epoch: hour + hours * HOUR, ..now });
    times.filter(|time| seen.insert(results(*time))).take(TIMES).collect()
}

/// As `2027-01-04 09:00`.
pub fn text(time: Moment) -> String {
    time.civil()
        .map_or_else(String::new, |(date, second)| format!("{date} {:02}:00", second / HOUR))
}
