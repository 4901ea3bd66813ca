//! `cluster import`: the migration from Pacemaker and Corosync.
//!
//! No service has to stop for it. In maintenance mode neither cluster manager touches running resources when it exits or
//! starts, and both probe before they manage anything. So the configuration is imported with this mode on, and the
//! administrator ends it when all nodes have migrated.
//!
//! [`facts`] examines the machine, and [`plan`] decides from that. `--check` prints the plan; the import carries it out.

mod agents;
mod assessment;
mod conf;
pub(super) mod environment;
mod facts;
mod findings;
mod load;
pub(super) mod pacemaker;
mod plan;
pub mod units;
mod witness;

use std::path::Path;

use crm_client::access::socket_path;
use crm_client::paths;
use crm_language::message::Message;
use crm_lrm::calls::settings::{IMPORT_FLAG, saved_by_rpm};
use crm_lrm::neighbors;
use crm_remote::credentials::{AUTHKEY, KEPT_AUTHKEY, read_key};
use serde_json::json;

use self::facts::{Facts, Partition};
use self::findings::{Finding, Level, Plan, Step};
use self::pacemaker::{Files, failed, write};
use crate::daemon;
use crate::levels::cluster::adopted_dlm;
use crate::session::{Call, Failure, Outcome, Session};
use crate::setup::init;
use crate::usage::Given;

/// `cluster import [--check] [--keep-corosync] [--replace] [--partition serve|wait] [<directory>]`
pub fn import(session: &mut Session, call: &Call<'_>) -> Outcome {
    let given = Given::read(call)?;
    let only_checks = given.has("--check");
    let keeps_corosync = given.has("--keep-corosync");
    let replaces = given.has("--replace");
    let directory = given.operand()?.map(|directory| directory.text);
    let partition = given.last("--partition", |choice| match choice {
        "serve" => Ok(Partition::Serve),
        "wait" => Ok(Partition::Wait),
        _ => Err("--partition is serve or wait".into()),
    })?;

    let mut theirs = Files::of(directory);
    theirs.conf = saved_by_rpm(&theirs.conf).unwrap_or(theirs.conf);
    let facts = Facts::gather(session, &theirs, keeps_corosync, partition)?;
    let mut plan = Plan::new(&facts, only_checks);
    // A directory may be from `cluster export`, and the scripts of that cluster expect the overview.
    if directory.is_none() && !facts.is_imported {
        plan.steps.insert(0, Step::KeepStatusFormat);
    }
    if only_checks {
        return report(session, &plan);
    }
    if plan.has(Level::Obstacle) {
        plan.at(Level::Obstacle).for_each(|obstacle| session.printer.say(&obstacle.message()));
        session.note("nothing was changed");
        return Err(Failure::Said);
    }
    for finding in plan.at(Level::Warning).chain(plan.at(Level::Note)) {
        session.printer.say(&finding.message());
    }
    plan.steps.iter().try_for_each(|step| apply(session, step, &facts, &theirs))?;
    if !facts.daemon_runs {
        let flag = socket_path().with_file_name(IMPORT_FLAG);
        write(&flag, b"", 0o644)?;
        daemon::start_here(session).inspect_err(|_| _ = std::fs::remove_file(&flag))?;
    } else {
        session.note("the cluster runs here already");
    }
    daemon::start_at_boot(session);
    if keeps_corosync {
        adopted_dlm::redirect(session);
    }
    load::when_possible(session, facts.document, &theirs.cib, replaces)?;
    assessment::print(session, &facts.conf)
}

/// Prints the plan. It is a failure if something needs attention before the migration.
fn report(session: &mut Session, plan: &Plan) -> Outcome {
    let is_ready = !plan.has(Level::Obstacle) && !plan.has(Level::Warning);
    let steps: Vec<String> = plan.steps.iter().map(Step::to_string).collect();
    if session.printer.json {
        let value = json!({ "ready": is_ready, "findings": plan.findings, "steps": steps });
        session.printer.print_json(&value)?;
    } else {
        let at = |level| plan.at(level).map(Finding::to_string).collect::<Vec<_>>();
        let sections = [
            ("The import cannot run", at(Level::Obstacle)),
            ("Needs attention first", at(Level::Warning)),
            ("The import will", steps),
            ("Notes", at(Level::Note)),
            ("What will behave differently", at(Level::Difference)),
        ];
        let mut out = String::new();
        for (title, items) in sections.iter().filter(|(_, items)| !items.is_empty()) {
            let items = items.iter().map(|item| format!("  - {}\n", item.replace('\n', "\n    ")));
            out.push_str(&format!("{title}:\n{}\n", items.collect::<String>()));
        }
        let verdict = if is_ready { "is ready" } else { "is not ready" };
        session
            .printer
            .print(&format!("{out}This node {verdict} for the import. Nothing was changed."));
    }
    if is_ready { Ok(()) } else { Err(Failure::Said) }
}

fn apply(session: &mut Session, step: &Step, facts: &Facts, theirs: &Files) -> Outcome {
    match step {
        Step::SetVariables { file, variables } => environment::set(session, file, variables),
        Step::Restore { saved, file } => {
            std::fs::copy(saved, file).map_err(failed(file))?;
            session.note(format!("restored {} from {}", file.display(), saved.display()));
            Ok(())
        }
        Step::KeepRemoteKey => write(KEPT_AUTHKEY.as_ref(), &read_key(AUTHKEY.as_ref())?, 0o400),
        Step::KeepStatusFormat => keep_status_format(session),
        Step::ExportCertificate(file) => {
            let mut exported = facts.witness.iter().flat_map(|it| &it.certificate);
            exported.try_for_each(|text| init::make(file, 0o600, text))
        }
        Step::Stop(daemons) => stop(session, daemons),
        Step::Disable(names) => units::disable(session, names),
        Step::WriteClusterConf => {
            take_key(session, &theirs.key)?;
            init::make(&paths::cluster_conf(), 0o644, facts.conf.text().as_bytes())
        }
    }
}

/// Scripts that were written for this cluster search the output of `crm status` for crmsh's words.
fn keep_status_format(session: &mut Session) -> Outcome {
    let file = crate::levels::options::machine_settings_file();
    if file.exists() {
        return Ok(());
    }

    write(&file, b"[core]\nstatus_format = crmsh\n", 0o644)?;
    session.note(format!(
        "wrote {}: 'crm status' keeps crmsh's format when its output is not a terminal",
        file.display()
    ));
    Ok(())
}

/// Stops and disables these daemons. Two cluster managers must never manage the same services.
fn stop(session: &mut Session, daemons: &[findings::Daemon]) -> Outcome {
    let running = || {
        let names = daemons.iter().map(|daemon| daemon.process);
        names.filter(|name| neighbors::find(name).is_some()).collect::<Vec<_>>().join(" with ")
    };
    let before = running();
    for daemon in daemons {
        // A unit that is not installed has nothing to disable. What counts is whether the daemon still runs.
        let _ = crm_client::systemd::systemctl(&["disable", "--now", daemon.unit]);
    }
    let left = running();
    if !left.is_empty() {
        return Err(Message::error(format!("{left} still runs here"))
            .help("stop it; its services keep running, as it is in maintenance mode")
            .into());
    }
    if !before.is_empty() {
        session.note(format!("{before} is stopped here, and its services keep running"));
    }
    Ok(())
}

/// The cluster's key is what Corosync had. Clusters without encryption have none.
fn take_key(session: &mut Session, theirs: &Path) -> Outcome {
    let own = paths::authkey();
    if own.exists() {
        return Ok(());
    }
    match std::fs::read(theirs) {
        Ok(key) => init::make(&own, 0o400, &key),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            init::make_key(&own)?;
            session.warn(format!(
                "{} does not exist, so there is a new key: copy {} to the other nodes before you run this there",
                theirs.display(),
                own.display()
            ));
            Ok(())
        }
        Err(error) => Err(failed(theirs)(error)),
    }
}
