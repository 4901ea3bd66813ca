//! The errors of an administrator's request to fence a node. The HTTP API derives its status from their kind.

use crm_client::access::AccessError;
use crm_client::{Action, Client, Error, Terms};

use super::cluster::{Layout, Running};

fn fence_n2(mut cluster: Running) -> Error {
    let action = Action::Fence("n2".into());
    Client::new(&mut cluster).apply(&action, Terms::default()).unwrap_err()
}

#[test]
fn a_fencing_without_an_answer_is_not_a_refusal() {
    let mut cluster = Layout::web().cluster();
    let refused = fence_n2(cluster.clone());
    assert!(matches!(refused, Error::NotFenced { .. }), "{refused:?}");

    cluster.silent.push("n2".into());
    let unknown = fence_n2(cluster);
    assert!(matches!(unknown, Error::Access(AccessError::TimedOut(_))), "{unknown:?}");
}
