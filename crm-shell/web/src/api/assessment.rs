//! Which services survive which failures: `crm assess`.

use std::sync::Mutex;
use std::time::Instant;

use crm_assess::{Baseline, Scope};
use crm_messaging::config::ClusterConf;

use super::{Call, Reply, strings};
use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::http::limits;

/// An assessment uses every core, so only one runs at a time.
static RUNNING: Mutex<()> = Mutex::new(());

pub fn assess(call: &Call) -> Result<Reply> {
    let deadline = Instant::now() + limits::ASSESSMENT;
    let _running = crate::lock(&RUNNING);
    let (cib, _) = call.connect().cib()?;
    let mut access = call.app.cluster.access(&call.identity.user);
    let mut settings = crm_client::predict::environment::settings(access.as_mut(), &cib);
    if let Cluster::Report { cib, .. } = &call.app.cluster {
        settings.conf = ClusterConf::load(&cib.with_file_name("cluster.conf")).ok();
    }
    let scope = Scope { pairs: call.flag("pairs"), resources: strings(&call.body["resources"]) };
    let report = Baseline::new(&cib, &settings).and_then(|baseline| {
        crm_assess::assess(&baseline, &scope, &|_, _| Instant::now() < deadline)
    });
    let report = report.map_err(|error| match error {
        crm_assess::Error::UnknownService(_) => Error::not_found(error.to_string()),
        _ => Error::invalid(error.to_string()),
    })?;
    Ok(serde_json::to_value(report)?.into())
}
