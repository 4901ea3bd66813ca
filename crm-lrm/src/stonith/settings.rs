//! Parameters that say how a device is asked: `pcmk_ACTION_action`, `_timeout`, `_retries`,
//! `pcmk_action_limit` and `pcmk_status_query`.

use std::time::Duration;

use super::Params;

/// How often a device that fails is asked in all, unless `pcmk_ACTION_retries` says otherwise.
const TRIES: u32 = 2;

/// The parameter that turns status queries off, or declares that their answers are reliable.
pub const STATUS_QUERY: &str = "pcmk_status_query";

/// What an action is called where a device is told to do it: `pcmk_ACTION_action`, or else the
/// parameter `action`, with which people of other managers say what fencing is (`off` replaces
/// `reboot`, any other word both), or else its own name.
pub fn word<'a>(params: &'a Params, action: &'a str) -> &'a str {
    if let Some(word) = params.get(&format!("pcmk_{action}_action")) {
        return word;
    }
    match (params.get("action").map(String::as_str), action) {
        (None | Some("" | "reboot"), _) => action,
        (Some("off"), "reboot") => "off",
        (Some(word), "off" | "reboot") => word,
        (Some(_), _) => action,
    }
}

/// `pcmk_ACTION_timeout`, which replaces the time that an action has otherwise.
pub fn timeout(params: &Params, action: &str) -> Option<Duration> {
    let configured = params.get(&format!("pcmk_{action}_timeout"))?;
    crm_scalar::milliseconds(configured).filter(|time| *time > 0).map(Duration::from_millis)
}

/// `pcmk_ACTION_retries`: the number of tries in all, the first one included. They share one time-out.
pub fn tries(params: &Params, action: &str) -> u32 {
    let configured = params.get(&format!("pcmk_{action}_retries"));
    configured
        .and_then(|text| text.trim().parse::<i64>().ok())
        .map_or(TRIES, |tries| u32::try_from(tries.max(1)).unwrap_or(u32::MAX))
}

/// Whether `pcmk_ACTION_retries` is set.
pub fn has_configured_tries(params: &Params, action: &str) -> bool {
    params.contains_key(&format!("pcmk_{action}_retries"))
}

/// `pcmk_action_limit`: how many agents of this device may run at a time on a node. Many devices take
/// one session only, so the default is 1; none: there is no limit.
pub fn action_limit(params: &Params) -> Option<usize> {
    let configured = params.get("pcmk_action_limit").and_then(|text| text.trim().parse().ok());
    match configured.unwrap_or(1) {
        0 => Some(1),
        limit => usize::try_from(limit).ok(),
    }
}

/// `pcmk_status_query`: whether the device may be asked for the status of a suspected node. Any value but a true one
/// turns that off, and so does another name for `status` or `list`, whose action might switch the node.
pub fn allows_status_query(params: &Params) -> bool {
    (declares_status_query(params) || !params.contains_key(STATUS_QUERY))
        && word(params, "status") == "status"
        && word(params, "list").starts_with("list")
}

/// Whether `pcmk_status_query` is explicitly true. The administrator thereby declares that "off" means "without power".
pub fn declares_status_query(params: &Params) -> bool {
    crm_scalar::is_true(params.get(STATUS_QUERY).map(|text| text.trim()))
}

#[cfg(test)]
mod tests {
    use super::super::params;
    use super::*;

    #[test]
    fn an_action_goes_by_the_name_that_the_configuration_gives_it() {
        let none = params(&[]);
        assert_eq!([word(&none, "off"), word(&none, "reboot")], ["off", "reboot"]);
        let off = params(&[("action", "off")]);
        assert_eq!(
            ["reboot", "off", "on", "list"].map(|a| word(&off, a)),
            ["off", "off", "on", "list"]
        );
        let cut = params(&[("action", "cut"), ("pcmk_reboot_action", "cycle")]);
        assert_eq!(["reboot", "off", "on"].map(|a| word(&cut, a)), ["cycle", "cut", "on"]);
        let reboot = params(&[("action", "reboot")]);
        assert_eq!(word(&reboot, "off"), "off");
    }

    #[test]
    fn status_queries_are_on_unless_they_are_turned_off_or_renamed() {
        let allows = |name, value| allows_status_query(&params(&[(name, value)]));
        assert!(allows("action", "off") && allows("pcmk_status_query", "yes"));
        assert!(!allows("pcmk_status_query", "false") && !allows("pcmk_status_query", "never"));
        assert!(!allows("pcmk_status_action", "reboot") && !allows("pcmk_list_action", "off"));
    }

    #[test]
    fn times_and_numbers() {
        let device = params(&[
            ("pcmk_off_timeout", "500ms"),
            ("pcmk_on_timeout", "soon"),
            ("pcmk_reboot_timeout", "2 min"),
            ("pcmk_list_timeout", "0"),
            ("pcmk_off_retries", "5"),
            ("pcmk_on_retries", "-1"),
        ]);
        let times = ["off", "on", "reboot", "list", "status"].map(|a| timeout(&device, a));
        let [half, minutes] = [500, 120_000].map(|ms| Some(Duration::from_millis(ms)));
        assert_eq!(times, [half, None, minutes, None, None]);
        assert_eq!(["off", "on", "reboot"].map(|a| tries(&device, a)), [5, 1, 2]);
    }

    #[test]
    fn a_device_does_one_thing_at_a_time_unless_it_is_told_otherwise() {
        let limit = |value| action_limit(&params(&[("pcmk_action_limit", value)]));
        assert_eq!(action_limit(&params(&[])), Some(1));
        assert_eq!(["0", "3", "-1", "x"].map(limit), [Some(1), Some(3), None, Some(1)]);
    }
}
