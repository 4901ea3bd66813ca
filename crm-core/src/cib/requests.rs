//! Requests to move a resource or to keep it off a node, as `crm_resource --move` and `--ban` write them:
//! constraints whose names begin with `cli-`. With a lifetime they have a rule that ends their effect.

use super::Element;
use crate::rules::Moment;

/// What the ID of a request to move a resource to a certain node begins with.
pub const MOVE_PREFIX: &str = "cli-prefer-";

/// Whether a constraint is such a request.
pub fn is_request(constraint: &Element) -> bool {
    const NAMES: [&str; 3] = ["cli-ban-", MOVE_PREFIX, "cli-standby-"];
    constraint.name() == "rsc_location"
        && constraint.id().is_some_and(|id| NAMES.iter().any(|name| id.starts_with(name)))
}

/// The constraints that are such requests.
pub fn requests(cib: &Element) -> impl Iterator<Item = &Element> {
    let constraints = cib.at(&["configuration", "constraints"]);
    constraints.into_iter().flat_map(Element::children).filter(|it| is_request(it))
}

/// When a request ends, in seconds of the epoch; none if it stays until it is cleared, or if its rule is
/// not of the form that the tools write. `now` has the time zone of dates without one.
pub fn end_of(request: &Element, now: Moment) -> Option<i64> {
    let mut rules = request.children();
    let (Some(rule), None) = (rules.next(), rules.next()) else { return None };
    let plain = rule.name() == "rule" && rule.attr("boolean-op").is_none_or(|op| op == "and");
    let mut dates = rule.children().filter(|e| e.name() == "date_expression");
    let (Some(date), None) = (dates.next(), dates.next()) else { return None };
    let end = date.attr("end").filter(|_| plain && date.attr("operation") == Some("lt"))?;
    Some(Moment::parse(end, now)?.epoch)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::parse;

    #[test]
    fn only_what_the_tools_write_ends_by_itself() {
        let ends = |id: &str, operation: &str, more: &str| {
            let text = format!(
                "<cib><configuration><constraints><rsc_location id='{id}' rsc='a'>\
                 <rule id='r' score='INFINITY' {more}><expression id='e' attribute='#uname' \
                 operation='eq' value='n1'/><date_expression id='d' operation='{operation}' \
                 end='2026-12-20 10:00:00Z'/></rule></rsc_location></constraints></configuration></cib>"
            );
            let cib = parse(&text).unwrap();
            requests(&cib).map(|r| end_of(r, Moment::default())).collect::<Vec<_>>()
        };
        assert_eq!(ends("cli-prefer-a", "lt", "boolean-op='and'"), [Some(1_797_760_800)]);
        assert_eq!(ends("cli-ban-a-on-n1", "lt", ""), [Some(1_797_760_800)]);
        assert_eq!(ends("cli-ban-a-on-n1", "lt", "boolean-op='or'"), [None]);
        assert_eq!(ends("cli-ban-a-on-n1", "gt", ""), [None]);
        assert_eq!(ends("mine", "lt", ""), []);
        let cib = parse(
            "<cib><configuration><constraints><rsc_location id='cli-prefer-a' rsc='a' node='n1' \
             score='INFINITY'/></constraints></configuration></cib>",
        )
        .unwrap();
        assert_eq!(
            requests(&cib).map(|r| end_of(r, Moment::default())).collect::<Vec<_>>(),
            [None]
        );
    }
}
