//! The location constraints that a move or a ban leaves.

use std::str::FromStr;

use crm_core::cib::Element;
use crm_core::cib::requests::is_request;
use crm_core::scalar::milliseconds;

use crate::error::Error;

/// When a constraint expires. It is parsed from a duration (`10m`, `PT10M`), which counts from the time of parsing,
/// or from a date with a time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lifetime {
    text: String,
    end: String,
}

impl Lifetime {
    /// Whether a word is meant as a lifetime, valid or not.
    pub fn resembles(word: &str) -> bool {
        let is_iso = word.starts_with('P') && word.contains(|c: char| c.is_ascii_digit());
        is_iso || plain_time(word).is_some() || word.contains('-') && word.contains(':')
    }

    /// The text that it was parsed from.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The time of expiry, as a rule has it.
    pub fn end(&self) -> &str {
        &self.end
    }
}

impl FromStr for Lifetime {
    type Err = Error;

    fn from_str(text: &str) -> Result<Lifetime, Error> {
        let span = match plain_time(text) {
            Some(span) => span,
            None if !Lifetime::resembles(text) => {
                return Err(Error::invalid(format!("'{text}' is not a lifetime such as 10m")));
            }
            None if !text.starts_with('P') => {
                return Ok(Lifetime { text: text.into(), end: text.into() });
            }
            None => text.parse().map_err(|error| {
                Error::invalid(format!("'{text}' is not a duration such as PT10M: {error}"))
            })?,
        };
        let end = end_after(span).map_err(|error| Error::invalid(format!("'{text}': {error}")))?;
        Ok(Lifetime { text: text.into(), end })
    }
}

/// A duration with its unit, such as `10m`. A number alone could be the name of a node.
fn plain_time(text: &str) -> Option<jiff::Span> {
    let has_unit = text.ends_with(|c: char| c.is_ascii_alphabetic());
    let begins = text.starts_with(|c: char| c.is_ascii_digit());
    let ms = milliseconds(text).filter(|ms| begins && has_unit && *ms > 0)?;
    jiff::Span::new().try_milliseconds(i64::try_from(ms).ok()?).ok()
}

/// The time a span from now, as a constraint has it.
///
/// # Errors
/// It is too far away.
pub fn end_after(span: jiff::Span) -> Result<String, jiff::Error> {
    let now = jiff::Timestamp::now().to_zoned(jiff::tz::TimeZone::UTC);
    Ok(now.checked_add(span)?.strftime("%Y-%m-%d %H:%M:%SZ").to_string())
}

/// The ID of the constraint that a move of a resource leaves.
pub fn preference_id(resource: &str) -> String {
    format!("cli-prefer-{resource}")
}

/// The ID of the constraint that a ban leaves.
pub fn ban_id(resource: &str, node: &str) -> String {
    format!("cli-ban-{resource}-on-{node}")
}

/// Whether a move or a ban of this resource has left a constraint; optionally only one about this node.
pub fn is_leftover(constraint: &Element, resource: &str, node: Option<&str>) -> bool {
    let id = constraint.id().unwrap_or_default();
    let is_named = id == preference_id(resource)
        || id == format!("cli-standby-{resource}")
        || id.starts_with(&ban_id(resource, ""));
    is_named && is_about_node(constraint, node)
}

/// Whether a resource has inherited a move or a ban, which keeps its ID when it passes from a group to a member, or from
/// a member to its new group. Pacemaker's tools ignore those.
pub fn is_inherited(constraint: &Element, resource: &str, node: Option<&str>) -> bool {
    let is_own = is_request(constraint) && constraint.attr("rsc") == Some(resource);
    is_own && is_about_node(constraint, node)
}

fn is_about_node(request: &Element, node: Option<&str>) -> bool {
    let by_rule = || {
        request.descendants().find(|part| part.attr("attribute") == Some("#uname"))?.attr("value")
    };
    node.is_none() || request.attr("node").or_else(by_rule) == node
}

/// The constraint that a move to a node (score INFINITY) and a ban from it leave; with an `end`,
/// until then.
pub fn constraint(name: &str, node: &str, ban: bool, role: &str, end: Option<&str>) -> Element {
    let (id, score) =
        if ban { (ban_id(name, node), "-INFINITY") } else { (preference_id(name), "INFINITY") };
    let location =
        Element::new("rsc_location").with("id", &id).with("rsc", name).with("role", role);
    let Some(end) = end else { return location.with("node", node).with("score", score) };
    let (rule, expression, date) = if ban {
        (format!("{id}-rule"), format!("{id}-expr"), format!("{id}-lifetime"))
    } else {
        (
            format!("cli-prefer-rule-{name}"),
            format!("cli-prefer-expr-{name}"),
            format!("cli-prefer-lifetime-end-{name}"),
        )
    };
    let expression = Element::new("expression")
        .with("id", expression)
        .with("attribute", "#uname")
        .with("operation", "eq")
        .with("value", node)
        .with("type", "string");
    let date =
        Element::new("date_expression").with("id", date).with("operation", "lt").with("end", end);
    location.with_child(
        Element::new("rule")
            .with("id", rule)
            .with("score", score)
            .with("boolean-op", "and")
            .with_child(expression)
            .with_child(date),
    )
}
