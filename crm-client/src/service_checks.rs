//! Tries a new check before it is committed, because the cluster would move or restart a service that fails it.

use std::time::Duration;

use crm_api::proto::{CommandRequest, FileCopy};
use crm_api::topic::{MAX_URL_TIMEOUT_MS, Topic};
use crm_core::checks::{self, Check};
use crm_core::cib::Element;
use crm_core::scheduler::model::Cluster;
use crm_lvs::probe::url::Target;

use crate::access::AccessError;
use crate::client::Client;
use crate::commit::Commit;
use crate::error::{Reason, Result};
use crate::predict::as_it_is;

/// The checks of a document; none if the scheduler cannot read it, which the commit itself reports.
fn checks_of(cib: &Element) -> Option<(Cluster, Vec<Check>)> {
    let cluster = as_it_is(cib).ok()?;
    let checks = checks::all(cib, &cluster);
    Some((cluster, checks))
}

impl Client<'_> {
    /// Refuses a new check that is not valid, or that a running service does not pass.
    pub(crate) fn refuse_failing_checks(&mut self, commit: Commit<'_>) -> Result<()> {
        let mut wanted = commit.base.clone();
        *wanted.child_or_insert("configuration") = commit.wanted.root().clone();
        if self.settings.force || !checks::are_configured(&wanted) {
            return Ok(());
        }

        let Some((cluster, mut added)) = checks_of(&wanted) else { return Ok(()) };
        if let Some((_, existing)) = checks_of(commit.base) {
            let is_known = |new: &Check| {
                existing
                    .iter()
                    .any(|old| old.subject == new.subject && old.requests == new.requests)
            };
            added.retain(|check| !is_known(check));
        }

        for check in added {
            let service = &cluster[check.service(&cluster)].xml_id;
            if let Some(Err(mistake)) = check.requests.url.as_deref().map(Target::parse) {
                let text = format!("not committed: the check of {service} is not valid: {mistake}");
                return Err(Reason::new(text).into());
            }

            let hosts: Vec<String> =
                check.hosts(&cluster).map(|node| cluster[node].name.to_string()).collect();
            if self.access.is_live()
                && !hosts.is_empty()
                && let Some(failure) = self.try_check(&check, hosts)
            {
                let text = format!("not committed: {service} does not pass this check {failure}");
                let help = "correct the check or the service. With -F it is set anyway, and the cluster moves or \
                            restarts a service that fails it";
                return Err(Reason::new(text).help(help).into());
            }
        }
        Ok(())
    }

    /// Lets the nodes that run the service make the requests once. Returns where and why that has failed.
    fn try_check(&mut self, check: &Check, nodes: Vec<String>) -> Option<String> {
        let timeout_ms = milliseconds(check.timeout).min(MAX_URL_TIMEOUT_MS);

        if let Some(url) = check.requests.url.clone()
            && let Some(failure) =
                failure(self.access.query_nodes(&Topic::Url { url, timeout_ms }, &nodes))
        {
            return Some(failure);
        }

        let command = check.requests.command.clone()?;
        failure(self.access.run_command(&CommandRequest { command, nodes, timeout_ms }))
    }
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn failure(replies: std::result::Result<Vec<FileCopy>, AccessError>) -> Option<String> {
    match replies {
        Ok(replies) => {
            let failed = replies.into_iter().find(|reply| !reply.trouble.is_empty())?;
            Some(format!("on {}: {}", failed.node, failed.trouble))
        }
        Err(error) => Some(format!("because it could not be tried: {error}")),
    }
}
