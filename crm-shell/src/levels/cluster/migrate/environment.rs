//! Carries the variables of Pacemaker's environment files over to the cluster's own, and back.

use std::io;
use std::path::{Path, PathBuf};

use crm_client::files;
use crm_lrm::calls::settings::{self, START_STATE, Variables, is_for_agents};
use crm_remote::credentials;
use crm_text::environment::{read, with_variable};

use super::findings::{Level, Plan, Step, list};
use super::pacemaker::failed;
use crate::session::{Outcome, Session};

/// Prefixes of Pacemaker's settings that only concern its logging, debugging and IPC.
const HARMLESS: [&str; 11] = [
    "PCMK_blackbox",
    "PCMK_callgrind",
    "PCMK_debug",
    "PCMK_ipc_",
    "PCMK_log",
    "PCMK_remote_",
    "PCMK_schema_directory",
    "PCMK_stderr",
    "PCMK_trace_",
    "PCMK_valgrind",
    "G_SLICE",
];
/// Pacemaker's packages set it, and it has no effect by itself.
const SHIPPED: &str = "VALGRIND_OPTS";

/// The environment files of both cluster managers.
#[derive(Default)]
pub(super) struct Files {
    theirs: Variables,
    own: Variables,
    /// Where variables are added.
    own_file: PathBuf,
}

fn is_carried(name: &str) -> bool {
    is_for_agents(name) || credentials::is_setting(name) || name == START_STATE
}

impl Files {
    /// Pacemaker's agents also inherit the variables of sbd's file.
    pub(super) fn gather(sbd_file: Option<&PathBuf>) -> io::Result<Files> {
        let their_files = settings::pacemaker_files();
        let mut theirs = read(&their_files)?;
        theirs.extend(read(sbd_file)?.into_iter().filter(|(name, _)| !name.starts_with("SBD_")));
        let places = settings::FILES.map(PathBuf::from);
        let is_beside = |own: &&PathBuf| their_files.iter().any(|it| it.parent() == own.parent());
        let own_file =
            places.iter().rfind(|file| file.exists()).or_else(|| places.iter().rfind(is_beside));
        Ok(Files {
            theirs,
            own: settings::own()?,
            own_file: own_file.unwrap_or(&places[0]).clone(),
        })
    }

    pub(super) fn examine(&self, plan: &mut Plan) {
        let (mut variables, mut different) = (Variables::new(), Vec::new());
        let (mut harmless, mut lost) = (Vec::new(), Vec::new());
        for (name, value) in self.theirs.iter().filter(|(name, _)| *name != SHIPPED) {
            match self.own.get(name) {
                _ if HARMLESS.iter().any(|prefix| name.starts_with(prefix)) => harmless.push(name),
                _ if !is_carried(name) => lost.push(name),
                None => _ = variables.insert(name.clone(), value.clone()),
                Some(own) if own != value => different.push(name),
                Some(_) => {}
            }
        }
        if !harmless.is_empty() {
            plan.add(
                Level::Note,
                format!(
                    "settings of Pacemaker's logging and internals have no effect: {}",
                    list(harmless)
                ),
            )
            .help("logging is configured in cluster.conf");
        }
        if !lost.is_empty() {
            plan.add(Level::Warning, format!("settings of Pacemaker have no equivalent, and are lost: {}", list(lost)))
                .help("make sure that the cluster does not depend on them, and remove them from Pacemaker's file");
        }
        if !different.is_empty() {
            let file = self.own_file.display();
            plan.add(
                Level::Warning,
                format!(
                    "{file} keeps its own value of {}, which differs from Pacemaker's",
                    list(different)
                ),
            )
            .help("edit that file if Pacemaker's value is the right one");
        }
        if !variables.is_empty() {
            plan.steps.push(Step::SetVariables { file: self.own_file.clone(), variables });
        }
    }
}

/// Adds variables to a file. A new file is private, because values may be passwords.
pub(super) fn set(session: &mut Session, file: &Path, variables: &Variables) -> Outcome {
    let old = crm_text::read_optional(file).map_err(failed(file))?.unwrap_or_default();
    let mut text = old.as_str().to_owned();
    for (name, value) in variables {
        text = with_variable(&text, name, Some(value));
    }
    files::replace(file, &old.encode_edited(&text), true).map_err(failed(file))?;
    let written = read([file]).map_err(|error| error.to_string())?;
    if let Some((name, _)) =
        variables.iter().find(|(name, value)| written.get(*name) != Some(value))
    {
        return Err(format!(
            "{}: {name} cannot be set; check the file for an unclosed quote",
            file.display()
        )
        .into());
    }
    session.note(format!("carried {} over to {}", list(variables.keys()), file.display()));
    Ok(())
}

/// The variables that are in force now, and that Pacemaker's files do not set to the same value.
///
/// # Errors
/// A file cannot be read.
pub(in crate::levels::cluster) fn missing_in_pacemakers() -> io::Result<Vec<String>> {
    let theirs =
        read(settings::pacemaker_files().iter().filter(|file| file.extension().is_none()))?;
    let own = settings::own()?.into_iter();
    Ok(own.filter(|(name, value)| theirs.get(name) != Some(value)).map(|(name, _)| name).collect())
}

#[cfg(test)]
mod tests {
    use crm_text::environment::parse;

    use super::*;

    #[test]
    fn every_variable_is_carried_over_or_named() {
        let carried = "https_proxy=x\nPCMK_node_start_state=standby\nPCMK_ca_file=/ca\n";
        let others = "PCMK_debug=yes\nPCMK_fail_fast=yes\nVALGRIND_OPTS=-q\nSAME=1\nOTHER=1";
        let files = Files {
            theirs: parse(&[carried, others].concat()),
            own: parse("SAME=1\nOTHER=2"),
            own_file: "/own".into(),
        };
        let mut plan = Plan::default();
        files.examine(&mut plan);
        assert_eq!(
            plan.steps,
            [Step::SetVariables { file: "/own".into(), variables: parse(carried) }]
        );
        let expected = [
            (Level::Note, ": PCMK_debug"),
            (Level::Warning, ": PCMK_fail_fast"),
            (Level::Warning, "of OTHER,"),
        ];
        assert_eq!(plan.findings.len(), expected.len());
        for (finding, (level, text)) in plan.findings.iter().zip(expected) {
            assert!(finding.level == level && finding.text.contains(text), "{finding:?}");
        }
    }
}
