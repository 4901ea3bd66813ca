//! `iso8601` and `crm_rule`: dates as the cluster reads them, and whether a rule on dates holds.

use std::process::ExitCode;

use crm_core::cib::{Element, parse};
use crm_core::rules::{Amounts, DateSpec, Moment};
use crm_core::scheduler::model::Release;
use crm_lrm::BuiltIn;

use super::super::options::commands::{Commands, command};
use super::super::options::{COMMON, Group, NEWER_FORMS, PLAIN, Value, opt};
use super::{Done, Failure, Run, Tool, now};
use crate::exit::Exit;
use crate::render::report::Style;

pub(super) const ISO8601: Tool = Tool {
    name: "iso8601",
    purpose: "Show dates, durations and periods as the cluster reads them",
    groups: &[
        Group {
            title: "Commands",
            options: &[
                opt('n', "now", Value::None, "The current time"),
                opt('d', "date", Value::Required("DATE"), "A date, a time or both"),
                opt(
                    'p',
                    "period",
                    Value::Required("PERIOD"),
                    "Two dates, or a date and a duration",
                ),
                opt('D', "duration", Value::Required("DURATION"), "A duration, such as P1M"),
                opt(
                    'E',
                    "expected",
                    Value::Required("TEXT"),
                    "Fail if the result differs from this value",
                ),
            ],
        },
        Group {
            title: "Forms",
            options: &[
                opt('s', "seconds", Value::None, "Seconds since the year 1"),
                opt('S', "epoch", Value::None, "Seconds since 1970"),
                opt('L', "local", Value::None, "Use the time zone of the input"),
                opt('O', "ordinal", Value::None, "With the day of the year"),
                opt('W', "week", Value::None, "With the week"),
            ],
        },
        NEWER_FORMS,
        PLAIN,
    ],
    commands: Commands::last_given(&[
        command("").uses("now date period duration expected seconds epoch local ordinal week")
    ]),
    style: Style::Plain,
    body: show,
};

/// Runs `iso8601`.
pub(super) fn iso8601(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    ISO8601.main(arguments, carried)
}

/// From the first day of the year 1 to that of 1970, in seconds.
const BEFORE_1970: i64 = 62_135_596_800;

fn invalid(what: &str, text: &str) -> Failure {
    Failure::new(Exit(2), format!("iso8601: Invalid {what} specified: {text}"))
}

/// A result: behind its title in the text form, and in XML as an element of that name.
fn tell(run: &mut Run<'_>, title: &str, name: &str, text: &str) {
    run.say(&format!("{title}: {text}"));
    run.out.element(Element::new(name).with_text(text));
}

fn show(run: &mut Run<'_>) -> Done {
    run.follow_newer_in_xml();
    let text = |name: &str| run.options.last(name).map(str::to_string);
    let (date, duration, period) = (text("date"), text("duration"), text("period"));
    let mut result = None;
    if run.options.last_of(&["now", "date"]) == Some("now") {
        result = Some(now());
        tell(run, "Current date/time", "date", &written(run, now(), false));
    } else if let Some(date) = date {
        let moment =
            Moment::parse_attached(&date, now()).ok_or_else(|| invalid("date/time", &date))?;
        result = Some(moment);
        tell(run, "Date", "date", &written(run, moment, false));
    }
    let mut amounts = None;
    if let Some(text) = duration {
        let span = amounts_of(&text).ok_or_else(|| invalid("duration", &text))?;
        tell(run, "Duration", "duration", &in_words(&span));
        amounts = Some(span);
    }
    if let Some(text) = period {
        let (from, to) = ends(&text).ok_or_else(|| invalid("interval", &text))?;
        let (from, to) = (written(run, from, false), written(run, to, false));
        run.say(&format!("Period: {from} to {to}"));
        let (start, end) =
            (Element::new("start").with_text(&from), Element::new("end").with_text(&to));
        run.out.element(Element::new("period").with_child(start).with_child(end));
    }
    if let (Some(start), Some(amounts)) = (result, amounts) {
        let later = amounts.add_to(start).ok_or_else(|| invalid("duration", "too long"))?;
        tell(run, "Duration ends at", "duration_ends", &written(run, later, true));
        result = Some(later);
    }
    let expected = run.options.last("expected").zip(result);
    let met =
        expected.is_none_or(|(wanted, is)| wanted.eq_ignore_ascii_case(&written(run, is, false)));
    Ok(if met { Exit::OK } else { Exit::ERROR })
}

/// A time in the form that was asked for.
fn written(run: &Run<'_>, moment: Moment, with_zone: bool) -> String {
    let has = |name: &str| run.options.has(name);
    if has("seconds") {
        return (moment.epoch + BEFORE_1970).to_string();
    }
    if has("epoch") {
        return moment.epoch.to_string();
    }
    let offset = if with_zone || has("local") { moment.offset } else { 0 };
    let Some((date, second)) = (Moment { offset, ..moment }).civil() else {
        return "<undefined time>".into();
    };
    let day = if has("week") {
        let week = date.iso_week_date();
        format!("{}-W{:02}-{}", week.year(), week.week(), week.weekday().to_monday_one_offset())
    } else if has("ordinal") {
        format!("{}-{:03}", date.year(), date.day_of_year())
    } else {
        format!("{:04}-{:02}-{:02}", date.year(), date.month(), date.day())
    };
    let (hour, minute) = (second / 3600, second / 60 % 60);
    let zone = match offset {
        0 => "Z".to_string(),
        _ => {
            let (sign, east) = (if offset < 0 { '-' } else { '+' }, offset.abs());
            format!(" {sign}{:02}:{:02}", east / 3600, east / 60 % 60)
        }
    };
    format!("{day} {hour:02}:{minute:02}:{:02}{zone}", second % 60)
}

/// The amounts of a duration, in the order of [`Amounts::fields`]. Each may have a sign: `P-1M`.
fn amounts_of(text: &str) -> Option<Amounts> {
    let mut rest = text.strip_prefix('P').filter(|rest| !rest.is_empty())?;
    let mut fields = [0i64; 7];
    let mut of_day = false;
    while !rest.is_empty() {
        if let Some(after) = rest.strip_prefix('T') {
            (rest, of_day) = (after, true);
            continue;
        }
        let digits = rest.strip_prefix(['-', '+']).unwrap_or(rest);
        let end = digits.find(|c: char| !c.is_ascii_digit()).filter(|end| *end > 0)?;
        let number: i64 = digits[..end].parse().ok()?;
        let field = match (digits[end..].chars().next()?, of_day) {
            ('Y', _) => 0,
            ('M', false) => 1,
            ('W', _) => 2,
            ('D', _) => 3,
            ('H', _) => 4,
            ('M', true) => 5,
            ('S', _) => 6,
            _ => return None,
        };
        let number = if rest.starts_with('-') { -number } else { number };
        fields[field] = fields[field].checked_add(number)?;
        rest = &digits[end + 1..];
    }
    Some(Amounts { fields, broken: false })
}

fn in_words(amounts: &Amounts) -> String {
    let [years, months, weeks, days, hours, minutes, seconds] = amounts.fields;
    let counted = |n: i64, unit: &str| format!("{n} {unit}{}", if n == 1 { "" } else { "s" });
    let days = days.saturating_add(weeks.saturating_mul(7));
    let seconds = hours
        .saturating_mul(3600)
        .saturating_add(minutes.saturating_mul(60))
        .saturating_add(seconds);
    let mut text = String::new();
    for (n, unit, width) in [(years, "year", 4), (months, "month", 2), (days, "day", 2)] {
        if n != 0 {
            let pad = width - n.to_string().len().min(width);
            text.push_str(&format!("{}{} ", " ".repeat(pad), counted(n, unit)));
        }
    }
    if seconds == 0 && !text.is_empty() {
        return text;
    }
    text.push_str(&counted(seconds, "second"));
    if seconds.saturating_abs() >= 60 {
        let seconds = seconds.saturating_abs();
        let parts =
            [(seconds / 3600, "hour"), (seconds / 60 % 60, "minute"), (seconds % 60, "second")];
        let parts = parts.into_iter().filter(|(n, _)| *n != 0).map(|(n, unit)| counted(n, unit));
        text.push_str(&format!(" ({})", parts.collect::<Vec<_>>().join(" ")));
    }
    text
}

/// The ends of a period: two dates, or one of them and a duration.
fn ends(text: &str) -> Option<(Moment, Moment)> {
    let (first, second) = text.split_once('/')?;
    if let Some(amounts) = amounts_of(first) {
        let end = Moment::parse_attached(second, now())?;
        let back = Amounts { fields: amounts.fields.map(|n| -n), broken: false };
        return Some((back.add_to(end)?, end));
    }
    let start = Moment::parse_attached(first, now())?;
    let end = match amounts_of(second) {
        Some(amounts) => amounts.add_to(start)?,
        None => Moment::parse_attached(second, now())?,
    };
    Some((start, end))
}

pub(super) const CRM_RULE: Tool = Tool {
    name: "crm_rule",
    purpose: "Check whether date-based rules are in effect",
    groups: &[
        COMMON,
        Group {
            title: "Commands and Options",
            options: &[
                opt('c', "check", Value::None, "Check whether the rules are in effect"),
                opt('r', "rule", Value::Required("ID"), "A rule (may be given several times)"),
                opt('d', "date", Value::Required("DATE"), "On this date instead of now"),
                opt('X', "xml-text", Value::Required("XML"), "A CIB as text; - for standard input"),
            ],
        },
    ],
    commands: Commands::last_given(&[command("check").uses("rule date xml-text")]),
    style: Style::Plain,
    body: check,
};

/// Runs `crm_rule`.
pub(super) fn crm_rule(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    CRM_RULE.main(arguments, carried)
}

/// Whether a rule holds on a date, and on which side of it the date is if not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    /// The date is in the range.
    Within,
    /// Every field of the date fits.
    Fits,
    Before,
    After,
}

impl Verdict {
    fn exit(self) -> Exit {
        match self {
            Verdict::Within | Verdict::Fits => Exit::OK,
            Verdict::Before => Exit(111),
            Verdict::After => Exit(110),
        }
    }

    fn words(self) -> &'static str {
        match self {
            Verdict::Within => "is still in effect",
            Verdict::Fits => "satisfies conditions",
            Verdict::Before => "has not yet taken effect",
            Verdict::After => "is expired",
        }
    }
}

fn check(run: &mut Run<'_>) -> Done {
    let failure = |exit, text: &str| Failure::new(exit, format!("crm_rule: {text}"));
    if !run.options.has("check") {
        return Err(failure(Exit::USAGE, "No mode operation given"));
    }
    let rules: Vec<String> = run.options.values("rule").map(str::to_string).collect();
    if rules.is_empty() {
        return Err(failure(Exit::USAGE, "--check requires use of --rule="));
    }
    let date = match run.options.last("date") {
        None => now(),
        Some(text) => Moment::parse(text, now())
            .ok_or_else(|| failure(Exit::DATA, &format!("Invalid date specified: '{text}'")))?,
    };
    let cib = match run.options.last("xml-text") {
        None => run.cib()?,
        Some("-") => {
            let text = std::io::read_to_string(std::io::stdin()).ok();
            let unreadable = || failure(Exit::DATA, "Couldn't parse input from STDIN\n");
            text.and_then(|text| parse(&text).ok()).ok_or_else(unreadable)?
        }
        Some(text) => parse(text)
            .map_err(|_| failure(Exit::DATA, &format!("Couldn't parse input string: {text}\n")))?,
    };
    run.out.follow(Release::of(&cib));
    let mut exit = Exit::OK;
    for id in rules {
        match verdict(&cib, &id, date) {
            Ok(verdict) => {
                exit = verdict.exit();
                run.say(&format!("Rule {id} {}", verdict.words()));
                let code = exit.0.to_string();
                run.out.element(Element::new("rule-check").with("rule-id", &id).with("rc", code));
            }
            Err((code, why)) => {
                exit = code;
                let text = format!("Could not determine whether rule {id} is in effect: {why}");
                run.out.error(&text);
                let code = exit.0.to_string();
                run.out.element(Element::new("rule-check").with("rule-id", &id).with("rc", code));
            }
        }
    }
    Ok(exit)
}

/// What Pacemaker can judge: rules of constraints with one expression on dates, whose specification,
/// if it is one, names years.
fn verdict(cib: &Element, id: &str, date: Moment) -> Result<Verdict, (Exit, &'static str)> {
    const UNSUPPORTED: Exit = Exit(3);
    const UNDETERMINED: (Exit, &str) = (Exit(112), "Error parsing rule");
    let constraints = cib.at(&["configuration", "constraints"]);
    let mut all = constraints.into_iter().flat_map(Element::descendants);
    let rule = all.find(|e| e.name() == "rule" && e.id() == Some(id));
    let rule = rule.ok_or((Exit::NO_SUCH, "Rule not found"))?;
    let dates: Vec<&Element> =
        rule.descendants().filter(|e| e.name() == "date_expression").collect();
    let [expression] = dates.as_slice() else {
        let why = match dates.len() {
            0 => "Rule does not have a date expression",
            _ => "Rule has more than one date expression",
        };
        return Err((UNSUPPORTED, why));
    };
    let bound = |name: &str| expression.attr(name).and_then(|text| Moment::parse(text, date));
    let (start, end) = (bound("start"), bound("end"));
    match expression.attr("operation").unwrap_or("in_range") {
        "gt" => {
            let start = start.ok_or(UNDETERMINED)?;
            Ok(if date.epoch > start.epoch { Verdict::Within } else { Verdict::Before })
        }
        "lt" => {
            let end = end.ok_or(UNDETERMINED)?;
            Ok(if date.epoch < end.epoch { Verdict::Within } else { Verdict::After })
        }
        "in_range" => {
            let lasts = expression.child("duration").map(|d| Amounts {
                broken: false,
                fields: Amounts::NAMES
                    .map(|name| d.attr(name).and_then(|n| n.parse().ok()).unwrap_or(0)),
            });
            let end = end.or_else(|| lasts?.add_to(start?));
            if start.is_none() && end.is_none() {
                return Err(UNDETERMINED);
            }
            Ok(match (start, end) {
                (Some(start), _) if date.epoch < start.epoch => Verdict::Before,
                (_, Some(end)) if date.epoch > end.epoch => Verdict::After,
                (_, _) => Verdict::Within,
            })
        }
        "date_spec" => {
            let spec = expression.child("date_spec");
            let spec = spec.filter(|s| s.attr("years").is_some() && s.attr("moon").is_none());
            let why =
                "Rule must either not use date_spec, or use date_spec with years= but not moon=";
            Ok(on_calendar(spec.ok_or((UNSUPPORTED, why))?, date))
        }
        _ => Err(UNDETERMINED),
    }
}

/// The first field that does not fit says on which side the date is.
fn on_calendar(spec: &Element, date: Moment) -> Verdict {
    for (field, name) in DateSpec::NAMES.iter().enumerate() {
        let Some(text) = spec.attr(name) else { continue };
        let mut one = DateSpec::default();
        one.add(field, text);
        if one.matches(date) {
            continue;
        }
        one.ranges.iter_mut().for_each(|(_, _, high)| *high = i64::MAX);
        return if one.matches(date) { Verdict::After } else { Verdict::Before };
    }
    Verdict::Fits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_read_well() {
        let words = |text| amounts_of(text).map(|amounts| in_words(&amounts));
        let long = "   1 year  2 months  3 days 14706 seconds (4 hours 5 minutes 6 seconds)";
        assert_eq!(words("P1Y2M3DT4H5M6S").as_deref(), Some(long));
        assert_eq!(words("PT0S").as_deref(), Some("0 seconds"));
        assert_eq!(words("P1M").as_deref(), Some(" 1 month "));
        assert_eq!(words("P-1H").as_deref(), Some("-3600 seconds (1 hour)"));
        assert_eq!(words("PT1H-5M").as_deref(), Some("3300 seconds (55 minutes)"));
        for wrong in ["1M", "P", "P1", "P1X", "P-M", "P1.5D"] {
            assert_eq!(words(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_rule_says_on_which_side_the_date_is() {
        let judge = |expression: &str, date: &str| {
            let text = format!(
                "<cib><configuration><constraints><rsc_location id='l'><rule id='r'>{expression}\
                 </rule></rsc_location></constraints></configuration></cib>"
            );
            let cib = parse(&text).unwrap();
            verdict(&cib, "r", Moment::parse(date, Moment::default()).unwrap()).ok()
        };
        let range = "<date_expression operation='in_range' start='2005-01-01' end='2006-01-01'/>";
        assert_eq!(judge(range, "2004-06-01"), Some(Verdict::Before));
        assert_eq!(judge(range, "2005-06-01"), Some(Verdict::Within));
        assert_eq!(judge(range, "2007-06-01"), Some(Verdict::After));
        let years = "<date_expression operation='date_spec'><date_spec years='2005-2006'/>\
                     </date_expression>";
        assert_eq!(judge(years, "2004-06-01"), Some(Verdict::Before));
        assert_eq!(judge(years, "2006-06-01"), Some(Verdict::Fits));
        assert_eq!(judge(years, "2007-06-01"), Some(Verdict::After));
        assert_eq!(judge("<date_expression operation='gt'/>", "2007-06-01"), None);
        assert_eq!(judge(&range.repeat(2), "2005-06-01"), None);
    }
}
