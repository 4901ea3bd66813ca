//! Writes this node's archive of incidents. The index is replaced last, so an interruption loses nothing.

use std::collections::BTreeSet;
use std::fs;

use crm_api::observation::{ARCHIVE, INDEX};
use crm_client::access::Access;
use crm_client::{files, incident, paths};

use crate::Result;

/// Unless it is forced, it waits until nothing more can be learned about the latest incidents.
pub fn run(access: &mut dyn Access, is_forced: bool) -> Result<()> {
    let analysis = incident::read(&mut crate::history()?, access)?;
    if !is_forced && !analysis.is_ripe() {
        return Ok(());
    }
    let directory = paths::state().join("history").join(ARCHIVE);
    let path = |name: &str| directory.join(format!("{name}.json"));
    let (index, records) = analysis.into_archive();
    let write = || -> std::io::Result<()> {
        fs::create_dir_all(&directory)?;
        for record in &records {
            files::replace(&path(&record.record_name()), &serde_json::to_vec(record)?, true)?;
        }
        files::replace(&path(INDEX), &serde_json::to_vec(&index)?, true)?;
        let kept: BTreeSet<_> =
            index.records().map(|name| path(&name)).chain([path(INDEX)]).collect();
        let all = fs::read_dir(&directory)?.flatten().map(|entry| entry.path());
        all.filter(|file| !kept.contains(file)).try_for_each(fs::remove_file)
    };
    Ok(write().map_err(|error| format!("{}: {error}", directory.display()))?)
}
