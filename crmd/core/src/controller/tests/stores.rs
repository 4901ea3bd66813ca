//! Nodes that were all stopped and upgraded form a cluster from the stores of any release.

use std::path::Path;

use crm_core::cib::Element;

use crate::controller::Controller;
use crate::controller::replica::Replica;
use crate::controller::testing::{install, settings, view};
use crate::storage;

/// Opens a copy of a sample, without the files that are `left_out`.
fn open(sample: &str, left_out: &[&str]) -> Replica {
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/storage").join(sample);
    let copy = tempfile::tempdir().unwrap();
    for file in std::fs::read_dir(sample).unwrap().map(Result::unwrap) {
        if !left_out.iter().any(|name| file.file_name() == *name) {
            std::fs::copy(file.path(), copy.path().join(file.file_name())).unwrap();
        }
    }
    storage::open(copy.path()).unwrap().0
}

/// Starts a cluster with these replicas, and checks that all its members may commit.
fn start(replicas: Vec<Replica>) -> Vec<Controller> {
    let count = u32::try_from(replicas.len()).unwrap();
    let new_member = |(node, replica)| Controller::new(settings(count, node), replica);
    let mut members = Vec::from_iter((1..).zip(replicas).map(new_member));

    let mut view = view(9000, count);
    (view.joined, view.departed) = (view.members.clone(), Vec::new());
    (view.quorate, view.expected_votes) = (true, count);
    install(&mut members, &view);

    for member in &members {
        assert_eq!(member.context.check_writable(), Ok(()));
        assert_eq!(member.replica().cib(), members[0].replica().cib());
    }
    members
}

fn resources(replica: &Replica) -> &Element {
    replica.cib().at(&["configuration", "resources"]).unwrap()
}

#[test]
fn the_most_complete_store_of_each_release_wins() {
    let samples = [
        ("sample-1", "cib.log"),
        ("sample-2/0.1.0/cib", "commits.log"),
        ("sample-2/0.2.0/cib", "cib.xml"),
        ("sample-2/0.3.0/cib", "commits.log"),
        ("sample-2/0.4.0-conflict/cib", "cib.xml"),
        ("sample-2/0.5.0/cib", "commits.log"),
    ];
    for (sample, newest_file) in samples {
        let complete = open(sample, &[]);
        let behind = open(sample, &[newest_file, "cib.log", "commits.log"]);
        assert!(behind.version() < complete.version(), "{sample}");

        let members = start(vec![behind, complete.clone()]);
        assert_eq!(resources(members[0].replica()), resources(&complete), "{sample}");
    }
}

#[test]
fn stores_that_have_forked_under_release_0_4_form_one_cluster() {
    let forks = ["sample-2/0.4.0-fork-node1/cib", "sample-2/0.4.0-fork-node2/cib"];
    let replicas = forks.map(|sample| open(sample, &[]));

    let members = start(replicas.to_vec());
    assert!(replicas.iter().all(|replica| replica.version() < members[0].replica().version()));
}
