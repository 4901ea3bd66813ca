//! Which services survive which failures: `crm assess`.

use std::sync::Mutex;
use std::time::Instant;

use crm_assess::{Baseline, Report, Scope};
use crm_client::predict::{Predictor, Snapshot};
use crm_messaging::config::ClusterConf;
use schemars::JsonSchema;
use serde::Deserialize;

use super::Call;
use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::http::limits;

/// An assessment uses every core, so only one runs at a time.
static RUNNING: Mutex<()> = Mutex::new(());

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AssessmentRequest {
    /// Also simulate every two failures at once.
    #[serde(default)]
    pairs: bool,
    /// Report only the services of these resources.
    #[serde(default)]
    resources: Vec<String>,
}

pub fn assess(call: &Call, request: AssessmentRequest) -> Result<Report> {
    let deadline = Instant::now() + limits::ASSESSMENT;
    let _running = crate::lock(&RUNNING);
    let mut connection = call.connect();
    let seen = Snapshot::new(connection.cib()?.0);
    let predictor = Predictor::new(connection.access.as_mut(), &seen)?;
    let (cib, mut settings) = predictor.baseline_input()?;
    if let Cluster::Report { cib, .. } = &call.app.cluster {
        settings.conf = ClusterConf::load(&cib.with_file_name("cluster.conf")).ok();
    }
    let scope = Scope { pairs: request.pairs, resources: request.resources };
    let report = Baseline::new(&cib, &settings).and_then(|baseline| {
        if let Some(name) = scope.resources.iter().find(|name| !predictor.shows(name)) {
            return Err(crm_assess::Error::UnknownService(name.clone()));
        }
        crm_assess::assess(&baseline, &scope, &|_, _| Instant::now() < deadline)
    });
    let mut report = report.map_err(|error| match error {
        crm_assess::Error::UnknownService(_) => Error::not_found(error.to_string()),
        _ => Error::invalid(error.to_string()),
    })?;
    predictor.filter_report(&mut report);
    Ok(report)
}
