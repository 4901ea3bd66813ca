//! The agents that users have, as Debian ships them, through a whole life in a cluster of two.
//!
//! One table ([`ROWS`]) says for each agent how it is configured, how it is broken and how
//! to see that it serves. All rows live in one cluster of real daemons and go through the same
//! phases together: start, failure and recovery, move, stop. What is claimed is seen from outside,
//! by the row's own script on the hosts; the daemons are asked only when they have come to rest.
//!
//! A row whose package is not installed is ignored with a line that says so.
//! `CRM_LOGS=DIR` keeps the daemons' logs.
//!
//! [`databases`], [`database_features`], [`database_load`] and [`database_repairs`] run against the server that is installed in `CRM_DATABASE=PREFIX`.

mod database_features;
mod database_load;
mod database_repairs;
mod databases;
mod hosts;

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use crm_tests::agents::cluster::Cluster;
use crm_tests::agents::phases;
use crm_tests::agents::table::{ROWS, Row};
use crm_tests::skip::{self, Skip};
use libtest_mimic::{Arguments, Failed, Trial};

use crate::runner::{self, Case};
use hosts::Hosts;

/// The first argument of the child process that plays rows. Their names follow.
pub const PLAY_ROWS: &str = "--rows";
/// How long the rows take together.
const SECONDS: u16 = 100;

/// The tests of this suite. Every row is a test of its own, although all of them are played together.
pub fn cases() -> Vec<Case> {
    let played = Arc::new(LazyLock::new(play_selected));
    let mut cases = vec![
        databases::case(),
        database_features::case(),
        database_load::case(),
        database_repairs::case(),
    ];
    // One row starts early and plays them all. The others come last, so that they do not occupy threads meanwhile.
    let first = ROWS.iter().find(|row| needs(row).is_ok()).map(|row| row.name);
    for row in ROWS {
        let played = Arc::clone(&played);
        let mut case = Case::in_thread(row.name, move || {
            needs(row)?;
            Ok((**played).clone()?.and_then(|findings| match findings.get(row.name) {
                None => Ok(()),
                Some(lines) => Err(lines.join("\n").into()),
            }))
        });
        case.seconds = Some(if first == Some(row.name) { SECONDS } else { 0 });
        cases.push(case);
    }
    cases
}

fn needs(row: &Row) -> Result<(), Skip> {
    skip::root()?;
    skip::files(row.needs)
}

/// Plays the selected rows that can run, and returns what went wrong with each.
fn play_selected() -> Result<Result<BTreeMap<String, Vec<String>>, Failed>, Skip> {
    let arguments = Arguments::from_args();
    let is_selected = |row: &&Row| {
        let trial = Trial::test(format!("real_agents::{}", row.name), || Ok(()));
        !arguments.is_filtered_out(&trial) && needs(row).is_ok()
    };
    let mut words = vec![PLAY_ROWS];
    words.extend(ROWS.iter().filter(is_selected).map(|row| row.name));
    Ok(runner::in_child(&words, None)?.and_then(|json| Ok(serde_json::from_str(&json)?)))
}

/// Plays the named rows in this process, and prints the findings as JSON.
pub fn play_rows(names: &[String]) -> Result<(), Failed> {
    let rows: Vec<_> =
        ROWS.iter().filter(|row| names.iter().any(|name| name == row.name)).collect();
    let findings = phases::play(&Cluster::new(Hosts::boot()?)?, &rows)?;
    serde_json::to_writer(std::io::stdout(), &findings)?;
    Ok(())
}
