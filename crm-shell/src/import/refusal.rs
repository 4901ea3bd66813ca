//! What `--apply` refuses, before it changes anything.

use std::process::{Command, Stdio};

use crm_client::import::primitives;
use crm_client::problems::{Daemon, failover_advice};
use crm_core::cib::Element;
use crm_import::account::Concern;
use crm_import::{Import, System};
use crm_language::message::Message;
use nix::net::if_::if_nametoindex;

use super::{Request, assessment};
use crate::session::{Outcome, Session};

/// The values of `--accept`.
pub const ACCEPTABLE: [(&str, Concern); 2] =
    [("data", Concern::Data), ("failover", Concern::Failover)];

/// Refuses the differences that the user has not accepted.
pub fn check_differences(request: &Request, import: &Import) -> Outcome {
    let is_open = |concern| concern != Concern::Behaviour && !request.accepted.contains(&concern);
    let open: Vec<_> = import.account.differences.iter().filter(|it| is_open(it.concern)).collect();
    if !open.is_empty() {
        let has = |concern| open.iter().any(|it| it.concern == concern);
        let cost = match (has(Concern::Data), has(Concern::Failover)) {
            (true, true) => "data could be harmed, and failover would be lost",
            (true, false) => "data could be harmed",
            (false, _) => "failover would be lost",
        };
        let lines: Vec<_> = open.iter().map(|it| format!("  {}: {}", it.at, it.text)).collect();
        let names = ACCEPTABLE.iter().filter(|(_, concern)| has(*concern)).map(|(name, _)| *name);
        let names = names.collect::<Vec<_>>().join(",");
        return Err(Message::error(format!("{cost}; nothing was changed\n{}", lines.join("\n")))
            .help(format!("make these edits and import again, or give --accept {names}"))
            .into());
    }
    let serves = request.has_chosen_partition && !request.options.waits_in_partition;
    if import.risks_data && !serves && is_open(Concern::Data) {
        let text = "without STONITH, both nodes would use the storage in a network partition; nothing was changed";
        let other = if import.system == System::Heartbeat1 {
            ", or --partition wait to take over only after an operator confirms that the other node is off"
        } else {
            ""
        };
        return Err(Message::error(text)
            .help(format!("give --partition serve to keep that behaviour{other}"))
            .into());
    }
    Ok(())
}

/// Refuses to move addresses from keepalived into an existing cluster that would not fail over unattended.
pub fn check_cluster(session: &mut Session, request: &Request) -> Outcome {
    let cib = session.access.cib().ok().filter(|cib| primitives(cib) > 0);
    let advice = cib.and_then(|cib| failover_advice(&cib, &Daemon::ask(session.access.as_mut())?));
    match advice.filter(|_| !request.accepted.contains(&Concern::Failover)) {
        Some(advice) => {
            let text = format!("failover would be lost; nothing was changed\n  {advice}");
            Err(Message::error(text).help("change that first, or give --accept failover").into())
        }
        None => Ok(()),
    }
}

/// Refuses a changed file with a new interface that this host lacks, since its addresses would leave before the revert.
pub fn check_interfaces(request: &Request, import: &Import, cib: &Element) -> Outcome {
    let is_known = |name: &str| cib.descendants().any(|it| it.attr("value") == Some(name));
    let mut all = import.config.primitives().filter_map(|it| it.params.get("interface"));
    match all.find(|name| if_nametoindex(*name).is_err() && !is_known(name)) {
        Some(name) if !request.accepted.contains(&Concern::Failover) => {
            let text = format!("this host has no interface {name}; nothing was changed");
            Err(Message::error(text).help("correct the file, or give --accept failover").into())
        }
        _ => Ok(()),
    }
}

/// Runs the checks of `configure verify`, such as for missing agents, before anything is changed.
pub fn check_agents(import: &Import) -> Outcome {
    let run = || {
        let directory = tempfile::tempdir()?;
        let (cib, text) =
            (directory.path().join("cib.xml"), directory.path().join("configuration.crm"));
        let names: Vec<_> = import.cluster.nodes.iter().map(|node| &*node.name).collect();
        std::fs::write(&cib, assessment::empty_cib(&names).to_pretty())?;
        std::fs::write(&text, import.config.render())?;
        let mut command = Command::new(std::env::current_exe()?);
        command
            .args(["configure", "load", "update"])
            .arg(text)
            .env("CIB_file", cib)
            .stdin(Stdio::null())
            .output()
    };
    let output = run().map_err(|error| format!("cannot check the configuration: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let text = format!(
        "the configuration cannot run on this host; nothing was changed\n{}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Err(Message::error(text)
        .help("install what is missing, or write the files with --output and edit them")
        .into())
}
