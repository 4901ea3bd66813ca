//! The end of the import: which failures the cluster will survive once its maintenance has ended.

use std::time::{Duration, Instant};

use crm_assess::{Baseline, Report, Scope, Settings};
use crm_client::import::primitives;
use crm_client::predict::environment::local_settings;
use crm_core::cib::Element;
use crm_core::model::properties::{name, written};
use crm_core::model::status;
use crm_messaging::config::ClusterConf;

use crate::session::{Outcome, Session};

/// A large cluster is assessed only in part, and the report says so.
const BUDGET: Duration = Duration::from_secs(20);

/// Prints the assessment of the cluster's configuration, if it has one yet. Findings do not fail the import.
pub(super) fn print(session: &mut Session, conf: &ClusterConf) -> Outcome {
    let cib = session.access.cib()?;
    if primitives(&cib) == 0 || session.printer.json {
        return Ok(());
    }
    match assess(cib, conf) {
        Ok(report) => session.printer.print(&format!(
            "\nAssessment of the configuration, as if all services were started anew. They may run on other nodes now; \
             after 'crm maintenance off', 'crm assess' uses their real places.\n\n{}",
            crm_assess::render(&report, false)
        )),
        Err(error) => {
            session.warn(format!("the cluster was not assessed: {error}; run 'crm assess' later"))
        }
    }
    Ok(())
}

fn assess(mut cib: Element, conf: &ClusterConf) -> Result<Report, crm_assess::Error> {
    // Some nodes have not migrated or probed yet. Without a status, all are assumed to be online.
    status::remove_section(&mut cib);
    written::set(&mut cib, name::MAINTENANCE, None);
    let settings = Settings { conf: Some(conf.clone()), ..local_settings(&cib) };
    let end = Instant::now() + BUDGET;
    let continues = |_, _| Instant::now() < end && !crm_client::sys::interrupted();
    crm_assess::assess(&Baseline::new(&cib, &settings)?, &Scope::default(), &continues)
}
