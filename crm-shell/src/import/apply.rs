//! `import --apply`: checks the translation, makes this host a member, and commits.

use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use crm_core::cib::Element;
use crm_core::edit::empty_configuration;
use crm_core::model::properties::name::MAINTENANCE;
use crm_core::model::status::history::Operation;
use crm_core::model::status::{self, NodeState};
use crm_import::cluster::Node;
use crm_import::config::Statement;
use crm_import::{Import, System};
use crm_language::message::Message;

use super::{Request, machine, membership, takeover};
use crate::levels::configure::load::load_text;
use crate::progress::Progress;
use crate::session::{Failure, Outcome, Session};
use crate::setup::join;
use crate::{conf_file, daemon, editor};

/// The limit for a commit that others keep getting ahead of, and for the routers' start.
const WAIT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(100);
/// The processes of the systems that cannot hand over while they run.
const MANAGERS: &[&str] = &["heartbeat", "rgmanager", "clurgmgrd", "ldirectord"];

pub fn apply(session: &mut Session, request: &Request, import: &Import) -> Outcome {
    if !session.access.is_live() {
        return Err(
            "--apply works on this host's cluster, not on a file or shadow copy; use --output"
                .into(),
        );
    }
    let is_keepalived = import.system == System::Keepalived;
    if is_keepalived && request.inputs.len() > 1 {
        return Err("--apply takes only this host's keepalived.conf; run it on each host".into());
    }
    if import.risks_data && (!request.has_chosen_partition || request.options.waits_in_partition) {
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
    let own = membership::own_node(request, import)?;
    let takes_over = is_keepalived && takeover::is_needed(request)?;
    editor::settle(session)?;
    if !is_keepalived {
        verify_offline(import)?;
    }
    let has_founded = membership::establish(session, request, import, &own)?;
    if is_keepalived {
        let held = takeover::held_addresses(import);
        if takes_over {
            takeover::prepare(session, import, &own.name)?;
        }
        commit(session, |cib| Ok(request.translate(Some(cib.to_pretty()))?.config.render()))?;
        await_routers(session, import, &own.name, takes_over)?;
        if takes_over {
            takeover::check_routers(session, import, &own.name, &held)?;
            takeover::finish(session, request, import, &held)?;
        }
        takeover::disable(session);
    } else {
        commit_whole(session, import, &own)?;
    }
    warn_of_failures(session, &own.name);
    // The first run may have been interrupted before it printed this.
    if has_founded || conf_file::read_nodes().is_ok_and(|conf| conf.nodes.len() == 1) {
        let (address, token) = (&own.addresses[0], join::make_token()?);
        let files: Vec<_> = request.inputs.iter().map(|input| &*input.name).collect();
        let choice = match (request.has_chosen_partition, request.options.waits_in_partition) {
            (false, _) => "",
            (true, false) => " --partition serve",
            (true, true) => " --partition wait",
        };
        session.note(format!(
            "on each other host ('crm cluster token' here makes more tokens, each is good once):\n  \
             crm import {} --apply{choice} --join {address} --token {token}",
            files.join(" ")
        ));
    }
    Ok(())
}

/// Names the resources that could not be started or probed on this host.
fn warn_of_failures(session: &mut Session, node: &str) {
    let Ok(cib) = session.access.cib() else { return };
    let has_failed = |operation: Operation<'_>| {
        let code = operation.exit_code();
        // The OCF codes from 2 to 6 are errors of configuration or installation.
        matches!(code, Some(2..=6)) || (operation.name() == "start" && code == Some(1))
    };
    let all = status::node_named(&cib, node).into_iter().flat_map(NodeState::resources);
    let failed: Vec<_> =
        all.filter(|it| it.operations().any(has_failed)).map(|it| it.id()).collect();
    if !failed.is_empty() {
        session.warn(format!(
            "could not start on this host: {}; 'crm status' shows why",
            failed.join(", ")
        ));
    }
}

/// Runs the checks of `configure verify`, such as for missing agents, before anything is changed.
fn verify_offline(import: &Import) -> Outcome {
    let run = || {
        let directory = tempfile::tempdir()?;
        let (cib, text) =
            (directory.path().join("cib.xml"), directory.path().join("configuration.crm"));
        let mut configuration = empty_configuration();
        for (id, node) in (1u32..).zip(&import.cluster.nodes) {
            let entry = Element::new("node").with("id", id.to_string()).with("uname", &node.name);
            configuration.child_or_insert("nodes").push(entry);
        }
        let root = "cib validate-with='pacemaker-3.9' admin_epoch='0' epoch='0' num_updates='0'";
        std::fs::write(&cib, format!("<{root}>{configuration}<status/></cib>"))?;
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

/// Commits the statements that `text_for` makes for the current CIB, again if another host was faster.
fn commit(
    session: &mut Session,
    mut text_for: impl FnMut(&Element) -> Result<String, Failure>,
) -> Outcome {
    let end = Instant::now() + WAIT;
    loop {
        session.editor = None;
        let text = text_for(&editor::open(session)?.base)?;
        load_text(session, "the imported configuration", text, false)?;
        let Some(editor) = session.editor.take().filter(|editor| editor.is_changed()) else {
            return Ok(());
        };
        match session.access.commit(&editor.base, editor.now.root(), "crm import --apply") {
            Ok(()) => return Ok(()),
            Err(error) if Instant::now() >= end || crm_client::sys::interrupted() => {
                return Err(Message::error(error.to_string())
                    .help("this host is a member; run the same import again")
                    .into());
            }
            Err(_) => sleep(POLL),
        }
    }
}

/// Whether the services may run elsewhere, or would put data at risk if they did.
fn needs_maintenance(import: &Import) -> bool {
    let is_in_use = |ip: &str| {
        let ping = Command::new("ping").args(["-c", "1", "-W", "1", "--", ip]).output();
        ping.is_ok_and(|output| output.status.success())
    };
    let is_guarded = |agent: &str| {
        ["stonith:", ":Filesystem", ":drbd", ":LVM", ":Raid1"]
            .iter()
            .any(|part| agent.contains(part))
    };
    matches!(import.system, System::Heartbeat2 | System::Rhcs)
        || !machine::processes(MANAGERS).is_empty()
        || import.config.primitives().any(|it| is_guarded(&it.agent))
        || import
            .config
            .primitives()
            .filter(|it| it.agent.ends_with(":IPaddr2"))
            .filter_map(|it| it.params.get("ip"))
            .any(is_in_use)
}

/// For the systems whose files are the same on all hosts: the first host brings the configuration.
fn commit_whole(session: &mut Session, import: &Import, own: &Node) -> Outcome {
    let mut config = import.config.clone();
    // The entry of a node appears when it joins.
    let own_entry = format!("node {}", own.name);
    let is_entry = |it: &Statement| it.id().starts_with("node ");
    let entries: Vec<_> = config
        .statements
        .extract_if(.., |it| is_entry(it))
        .filter(|it| it.id() == own_entry)
        .collect();
    let first =
        config.primitives().next().map(|primitive| primitive.id.clone()).unwrap_or_default();
    let is_there = |cib: &Element| {
        cib.descendants().any(|it| it.name() == "primitive" && it.id() == Some(&first))
    };
    let is_first = !is_there(&session.access.cib()?);
    let pauses = is_first && needs_maintenance(import);
    if pauses {
        config.properties.0.push((MAINTENANCE.into(), "true".into()));
    }
    daemon::wait_idle(session)?;
    commit(session, |cib| {
        let mut wanted =
            if is_there(cib) { crm_import::config::Config::default() } else { config.clone() };
        wanted.statements.extend(entries.clone());
        Ok(wanted.render())
    })?;
    if !is_first {
        session.note("the cluster already has the configuration");
    }
    if editor::open(session)?.now.properties().is_in_maintenance() {
        session.note(format!(
            "the cluster is in maintenance mode, so it starts and stops nothing. When all nodes have joined, {} no \
             longer runs on any of them, and 'crm status' shows what runs, run 'crm maintenance off'",
            import.system
        ));
    } else if !machine::processes(MANAGERS).is_empty() {
        session.warn(format!(
            "{} still runs here, and the cluster manages the same services: stop it now",
            import.system
        ));
    } else {
        daemon::wait_idle(session)?;
    }
    session.editor = None;
    Ok(())
}

/// Waits until this host's routers have published a state, and unless keepalived is still in charge, a settled one.
fn await_routers(session: &mut Session, import: &Import, node: &str, takes_over: bool) -> Outcome {
    let _line = Progress::begin(&session.printer, "waiting for the first election");
    let end = Instant::now() + WAIT;
    for name in import.routers.iter().filter_map(|router| router.attribute.as_ref()) {
        loop {
            let states = session.access.transient(&format!("{name}-state"))?;
            match states.iter().find(|it| it.node == node) {
                Some(state) if takes_over || !state.value.starts_with("LISTENING") => break,
                _ if Instant::now() < end && !crm_client::sys::interrupted() => sleep(POLL),
                _ => {
                    let rest = if takes_over { "; keepalived is still running" } else { "" };
                    let text = format!(
                        "the configuration is committed, but {name} has not been published{rest}"
                    );
                    return Err(Message::error(text)
                        .help("'crm status' shows why; then run the same import again")
                        .into());
                }
            }
        }
    }
    // A failed resource must not make the import fail; it gets a warning.
    let _ = daemon::idle_within(session, WAIT / 3);
    Ok(())
}
