//! Decides from a server's reply whether it has accepted a message.

use crm_core::redact::one_line;
use serde_json::Value;
use ureq::http::header::{DATE, RETRY_AFTER};
use ureq::http::{HeaderMap, StatusCode, Uri};

use super::secrets;
use crate::notify::channel::Failure;

/// The most bytes of a reply in a reason.
const MAX_SHOWN: usize = 200;

/// How a service confirms a message, besides a successful status.
#[derive(Clone, Copy, Debug)]
pub enum Receipt {
    /// The status is enough, unless the body has one of the usual forms of an error.
    Status,
    /// A field of the JSON is 0. The codes in `busy` mean a rate limit or an overload.
    Code { fields: &'static [&'static str], busy: &'static [i64] },
    /// The body does not quote the error status of the server behind a relay.
    RelayedStatus,
}

pub struct Reply<'a> {
    pub status: StatusCode,
    /// In seconds.
    pub retry_after: Option<i64>,
    pub body: &'a str,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Accepted,
    Refused,
    Unavailable,
}

impl Reply<'_> {
    pub fn outcome(&self, receipt: Receipt, url: &Uri) -> Result<(), Failure> {
        let verdict = match of_status(self.status.as_u16()) {
            Verdict::Accepted => of_body(self.body, receipt),
            failure => failure,
        };

        match (verdict, self.retry_after) {
            (Verdict::Accepted, _) => Ok(()),
            (Verdict::Refused, None) => Err(Failure::Refused { reason: self.reason(url) }),
            (_, retry_after) => Err(Failure::Unavailable { reason: self.reason(url), retry_after }),
        }
    }

    fn reason(&self, url: &Uri) -> String {
        let body = secrets::masked(self.body, url);
        let body = Vec::from_iter(body.split_whitespace()).join(" ");
        let beginning = one_line(&body, MAX_SHOWN);

        match (self.status.is_success(), beginning.is_empty()) {
            (true, true) => "the server did not confirm the message".into(),
            (true, false) => format!("the server answered with an error: {beginning}"),
            (false, true) => format!("the server answered with {}", self.status),
            (false, false) => format!("the server answered with {}: {beginning}", self.status),
        }
    }
}

fn of_status(status: u16) -> Verdict {
    match status {
        200..=299 => Verdict::Accepted,
        // A web application firewall answers with 403 or 406 to a text that it dislikes.
        400 | 403 | 406 | 413 | 422 => Verdict::Refused,
        _ => Verdict::Unavailable,
    }
}

fn of_body(body: &str, receipt: Receipt) -> Verdict {
    let document: Value = serde_json::from_str(body).unwrap_or_default();
    match receipt {
        Receipt::Status if states_error(&document) => Verdict::Refused,
        Receipt::Status => Verdict::Accepted,
        Receipt::Code { fields, busy } => {
            match fields.iter().find_map(|&field| document[field].as_i64()) {
                Some(0) => Verdict::Accepted,
                Some(code) if !busy.contains(&code) => Verdict::Refused,
                _ => Verdict::Unavailable,
            }
        }
        Receipt::RelayedStatus => match body.split_once("HTTP error ") {
            Some((_, rest)) => {
                let status = rest.get(..3).and_then(|digits| digits.parse().ok());
                status.map_or(Verdict::Unavailable, of_status)
            }
            None if body.contains("delivery failed") => Verdict::Unavailable,
            None => Verdict::Accepted,
        },
    }
}

/// A field `code` is not among these forms, because many servers put 200 into it.
fn states_error(document: &Value) -> bool {
    if let Some(is_accepted) = document["ok"].as_bool().or(document["success"].as_bool()) {
        return !is_accepted;
    }

    let has_error = match &document["error"] {
        Value::Bool(is_error) => *is_error,
        Value::String(text) => !text.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
        _ => false,
    };
    let has_code = document["errcode"].as_i64().is_some_and(|code| code != 0);
    has_error || has_code || document["status"] == "error"
}

/// The seconds of `Retry-After`. A date in it is compared with the server's own clock, if the reply has that.
pub fn retry_after(headers: &HeaderMap, now: i64) -> Option<i64> {
    let header = |name| headers.get(name)?.to_str().ok();
    let date = |text| Some(jiff::fmt::rfc2822::parse(text).ok()?.timestamp().as_second());

    let value = header(RETRY_AFTER)?.trim();
    if let Ok(seconds) = value.parse::<f64>() {
        // The conversion saturates.
        return Some(seconds.ceil() as i64);
    }

    let server_time = header(DATE).and_then(date).unwrap_or(now);
    Some(date(value)?.saturating_sub(server_time))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_server_fails_only_with_a_stated_error() {
        let is_accepted = |body| of_body(body, Receipt::Status) == Verdict::Accepted;
        for body in [
            "",
            "ok",
            "[1]",
            r#"{"ok":true,"result":{"text":"error"}}"#,
            r#"{"code":200,"error":null}"#,
            r#"{"errcode":0,"error":""}"#,
        ] {
            assert!(is_accepted(body), "{body}");
        }
        for body in [
            r#"{"ok":false}"#,
            r#"{"success":false}"#,
            r#"{"errcode":40001}"#,
            r#"{"error":"token expired"}"#,
            r#"{"error":{"code":410}}"#,
            r#"{"status":"error"}"#,
        ] {
            assert!(!is_accepted(body), "{body}");
        }
    }

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        let read = |value: &str, date: Option<&str>| {
            let mut headers = HeaderMap::new();
            headers.insert(RETRY_AFTER, value.parse().unwrap());
            headers.extend(date.map(|date| (DATE, date.parse().unwrap())));
            retry_after(&headers, 20)
        };
        let one_minute = "Thu, 01 Jan 1970 00:01:00 GMT";

        assert_eq!(read("30", None), Some(30));
        assert_eq!(read("0.5", None), Some(1));
        assert_eq!(read("99999999999999999999999", None), Some(i64::MAX));
        assert_eq!(read(one_minute, None), Some(40));
        assert_eq!(read(one_minute, Some("Thu, 01 Jan 1970 00:00:50 GMT")), Some(10));
        assert_eq!(read("soon", None), None);
    }
}
