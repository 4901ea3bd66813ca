//! The archive of `crm report`.

use std::sync::{Mutex, TryLockError};

use axum::http::StatusCode;
use crm_client::history::collect::{self, Wanted};
use crm_client::predict::now;
use schemars::JsonSchema;
use serde::Deserialize;

use super::Call;
use super::route::Archive;
use crate::error::{Error, Result};

/// A report sends the history of every node through the ring, so only one is collected at a time. Another is refused,
/// because it would keep a writer from its work while it waits.
static RUNNING: Mutex<()> = Mutex::new(());

/// The period, in milliseconds of the epoch.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReportRequest {
    /// By default, the beginning of the history.
    since_ms: Option<u64>,
    /// By default, now.
    until_ms: Option<u64>,
}

pub fn collect(call: &Call, request: ReportRequest) -> Result<Archive> {
    let from_ms = request.since_ms.unwrap_or(0);
    if request.until_ms.is_some_and(|until_ms| until_ms <= from_ms) {
        return Err(Error::invalid("the period is empty: until_ms must be later than since_ms"));
    }
    if !call.app.cluster.is_live() {
        return Err(Error::invalid("a CIB file has no history; a report needs a running cluster"));
    }
    let running = RUNNING.try_lock();
    if matches!(running, Err(TryLockError::WouldBlock)) {
        let text = "another report is being collected; try again shortly";
        return Err(Error::new(StatusCode::SERVICE_UNAVAILABLE, text));
    }
    let mut connection = call.connect();
    let wanted = Wanted {
        from_ms,
        to_ms: request.until_ms.unwrap_or(0),
        hidden: connection.settings.hidden.clone(),
        nodes: None,
    };
    let name = format!("crm-report-{}", now());
    let report = collect::archive(connection.access.as_mut(), &name, &wanted)?;
    Ok(Archive {
        name: format!("{name}.tar.gz"),
        content: report.bytes,
        missing: report.remarks.len(),
    })
}
