//! This node's promotion scores as a file, a line `RESOURCE SCORE` for each.
//!
//! Agents state their score in every monitor, and it is nearly always the one that the cluster has. Ours look here
//! first, which costs far less than `crm_master`. The file is up to a second late; the next monitor corrects that.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use crm_core::cib::Element;
use crm_core::model::status::{self, NodeState};

/// The file in the run-time directory.
#[derive(Debug)]
pub struct ScoreFile {
    path: PathBuf,
    node: String,
    written: Option<String>,
}

impl ScoreFile {
    /// For the node of this name.
    pub fn new(run: &Path, node: &str) -> ScoreFile {
        ScoreFile { path: run.join("promotion-scores"), node: node.into(), written: None }
    }

    /// Writes the file again if the document has other scores.
    pub fn follow(&mut self, cib: &Element) {
        let own = status::node_named(cib, &self.node).into_iter().flat_map(NodeState::attributes);
        let line = |(name, score): (&str, &str)| {
            Some(format!("{} {score}\n", name.strip_prefix("master-")?))
        };
        let text: String = own.filter_map(line).collect();
        if self.written.as_ref() != Some(&text) {
            let mut options = fs::File::options();
            let file = options.write(true).create(true).truncate(true).mode(0o600).open(&self.path);
            // An agent that misses its line calls `crm_master`, so a failure does no harm.
            self.written =
                file.and_then(|mut file| file.write_all(text.as_bytes())).ok().map(|()| text);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_has_the_scores_of_this_node_as_long_as_the_cluster_has_them() {
        let state = |node: &str, score: u32| {
            format!(
                "<node_state uname='{node}'><transient_attributes><instance_attributes>\
                 <nvpair name='pingd' value='1'/><nvpair name='master-db' value='{score}'/>\
                 </instance_attributes></transient_attributes></node_state>"
            )
        };
        let run = tempfile::tempdir().unwrap();
        let mut file = ScoreFile::new(run.path(), "n2");
        let mut after = |states: String| {
            let cib = crm_core::cib::parse(&format!("<cib><status>{states}</status></cib>"));
            file.follow(&cib.unwrap());
            fs::read_to_string(&file.path).unwrap()
        };
        assert_eq!(after(state("n1", 5) + &state("n2", 10)), "db 10\n");
        assert_eq!(after(state("n1", 5)), "");
    }
}
