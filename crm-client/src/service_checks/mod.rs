//! Tries a new check before it is committed, because the cluster would move or restart a service that fails it.

mod first_answers;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use crm_api::proto::{CommandRequest, FileCopy};
use crm_api::topic::{MAX_URL_TIMEOUT_MS, Topic};
use crm_core::checks::{self, Check, address_of};
use crm_core::cib::Element;
use crm_core::scheduler::model::{Cluster, View as _};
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

/// The addresses of the cluster's resources.
fn addresses(cluster: &Cluster) -> BTreeSet<IpAddr> {
    let leaves = cluster.top.iter().flat_map(|&top| cluster.leaves(top));
    leaves.filter_map(|leaf| address_of(cluster, leaf)).collect()
}

/// The host in the URL of a check, unless that is a name.
fn requested_address(check: &Check) -> Option<IpAddr> {
    let target = Target::parse(check.requests.url.as_deref()?).ok()?;
    target.host.trim_matches(['[', ']']).parse().ok()
}

/// Refuses a change that leaves a check without the address that it requests.
fn refuse_orphaned_checks(
    cluster: &Cluster,
    checks: &[Check],
    removed: &BTreeSet<IpAddr>,
) -> Result<()> {
    for check in checks {
        if let Some(address) = requested_address(check).filter(|address| removed.contains(address))
        {
            let service = &cluster[check.service(cluster)].xml_id;
            let text = format!(
                "not committed: the check of {service} requests {address}, which this change removes"
            );
            let help = "change both together with 'crm configure edit'";
            return Err(Reason::new(text).help(help).into());
        }
    }
    Ok(())
}

/// Refuses the check of a clone that all nodes would send to the same instance.
fn refuse_misleading_check(cluster: &Cluster, check: &Check) -> Result<()> {
    let misleading = check.misleading_addresses(cluster);
    let Some(address) = requested_address(check).filter(|address| misleading.contains(address))
    else {
        return Ok(());
    };

    let service = &cluster[check.service(cluster)].xml_id;
    let reason = checks::explain_misleading(address);
    Err(Reason::new(format!("not committed: the check of {service} cannot be made: {reason}"))
        .into())
}

impl Client<'_> {
    /// Refuses a new check that is not valid or that a running service does not pass, and the removal of an address that
    /// a check requests.
    pub(crate) fn refuse_failing_checks(&mut self, commit: Commit<'_>) -> Result<()> {
        let mut wanted = commit.base.clone();
        *wanted.child_or_insert("configuration") = commit.wanted.root().clone();
        if self.settings.force || !checks::are_configured(&wanted) {
            return Ok(());
        }

        let Some((cluster, mut added)) = checks_of(&wanted) else { return Ok(()) };
        let (earlier, existing) = checks_of(commit.base).unzip();
        let is_known = |new: &Check| {
            let mut existing = existing.iter().flatten();
            existing.any(|old| old.subject == new.subject && old.requests == new.requests)
        };
        for check in added.iter().filter(|check| !is_known(check)) {
            refuse_misleading_check(&cluster, check)?;
        }

        if let Some(earlier) = earlier {
            let old_addresses = addresses(&earlier);
            let new_addresses = addresses(&cluster);
            let removed = &old_addresses - &new_addresses;
            refuse_orphaned_checks(&cluster, &added, &removed)?;

            // Nothing answers at an address before it has been committed.
            let needs_new_address = |check: &Check| {
                requested_address(check).is_some_and(|address| {
                    new_addresses.contains(&address) && !old_addresses.contains(&address)
                })
            };
            added.retain(|check| !is_known(check) && !needs_new_address(check));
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
