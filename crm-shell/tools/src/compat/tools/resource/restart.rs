//! `--wait` and `--restart`.

use std::time::{Duration, Instant};

use crm_client::access::AccessError;
use crm_client::resources::restart::{Restart, are_over};
use crm_core::cib::Element;

use super::super::{Done, Run, usage};
use super::show::{active, performing};
use super::{NAME, asked, edit, resource};
use crate::exit::Exit;

/// How long to wait where nothing is said.
const PATIENCE: Duration = Duration::from_secs(3600);
/// The pause before an idle cluster is asked again about a restart.
const POLL: Duration = Duration::from_millis(20);

/// `--wait`: until the cluster has nothing to do.
pub(super) fn wait(run: &mut Run<'_>) -> Done {
    let limit = run.timeout().unwrap_or(PATIENCE);
    run.access.state(Some(limit))?;
    Ok(Exit::OK)
}

/// `--restart`. The cluster completes it even if this command times out or is killed.
pub(super) fn restart(run: &mut Run<'_>) -> Done {
    let timeout = run.timeout().unwrap_or(PATIENCE);
    let deadline = Instant::now() + timeout;
    let (node, is_promoted_only) =
        (run.options.last("node").map(str::to_string), run.options.has("promoted"));
    let cib = run.cib()?;
    let (cluster, rsc, element) = asked(run, &cib)?;
    let name = resource(run)?;
    let before = active(&cluster, &name);
    if before.is_empty() {
        run.out.error(&format!("{name} is not running anywhere and so cannot be restarted"));
        return Err(performing(Exit::NO_SUCH));
    }
    let host = node.as_ref().map(|node| before.iter().find(|it| it.0.eq_ignore_ascii_case(node)));
    if let (Some(node), Some(None)) = (&node, host) {
        run.out.error(&format!("{name} is not running on {node} and so cannot be restarted"));
        return Err(performing(Exit::NO_SUCH));
    }
    // Anything but a clone or bundle runs only there.
    let top = &cluster[cluster.top_of(rsc)];
    let host = host.flatten().filter(|_| top.variant.is_many()).map(|(host, _)| host);
    if is_promoted_only && host.is_some() {
        let text = "--promoted cannot be used with --restart and --node, which stop the instance; \
                    use --ban --promoted to demote it";
        return Err(usage(NAME, text));
    }
    let id = if host.is_some() { &top.xml_id } else { element.id().unwrap_or_default() };
    if !cluster[rsc].managed {
        run.out.error(&format!("Unmanaged resources cannot be restarted: {name}"));
        return Err(performing(Exit::ERROR));
    }
    // A file cannot carry out a request, and must not be left with one.
    run.access.state(None)?;
    let restart = Restart::prepare(&cib, id).map_err(|why| {
        run.out.error(&why);
        performing(Exit::ERROR)
    })?;
    let restart = match host {
        Some(host) => restart.on(host),
        None => restart,
    };
    let request = |configuration: &mut Element| {
        restart.request(configuration);
        Ok(())
    };
    edit(run, request, &format!("{NAME} --restart -r {name}"))?;
    loop {
        run.access.state(Some(deadline.saturating_duration_since(Instant::now())))?;
        if are_over(run.access.as_mut())? {
            break;
        }
        // The coordinator can be idle for a moment between the two halves of a restart.
        if Instant::now() >= deadline {
            return Err(AccessError::TimedOut(timeout).into());
        }
        std::thread::sleep(POLL);
    }
    restart.verify(&run.cib()?).map_err(|why| {
        run.out.error(&format!("Could not complete restart of {name}: {why}"));
        performing(Exit::ERROR)
    })?;
    Ok(Exit::OK)
}
