//! The first half of a reload: the members adopt files that were replaced, and change to the key in their key files.

use crm_api::proto::{FileCopy, ReloadRequest};
use crm_api::topic::Topic;
use crm_messaging::link::rotation::{Request, Status, Step};

use crate::access::{Access, AccessError};

/// Call this before reading cluster.conf. Returns the nodes that have changed their key.
///
/// It leaves the key alone unless all members have the same one in their files. The reload itself then fails with the reason.
///
/// # Errors
/// The daemon refuses a reload, or a step of the key change fails. The next reload repeats it.
pub fn prepare(access: &mut dyn Access) -> Result<Vec<String>, AccessError> {
    // A daemon adopts the files before it compares the digest, and none has this one.
    access.reload(&ReloadRequest { sha1: "none".into() })?;
    let online = access.state(None)?.members.into_iter().filter(|member| member.online);
    let nodes: Vec<String> = online.map(|member| member.name).collect();
    let mut ask = |step: Step, key_id: &[u8]| {
        let request = Request { step: step.into(), key_id: key_id.to_vec(), envelopes: Vec::new() };
        access.query_nodes(&Topic::KeyRotation(request.to_bytes()), &nodes)
    };
    let Some(key_id) = ask(Step::Status, &[]).ok().and_then(|answers| new_key(&answers)) else {
        return Ok(Vec::new());
    };
    for step in [Step::Load, Step::Switch, Step::Retire] {
        if let Some(failed) = ask(step, &key_id)?.iter().find(|answer| !answer.trouble.is_empty()) {
            return Err(AccessError::Invalid(format!(
                "{} cannot change to the new key: {}",
                failed.node, failed.trouble
            )));
        }
    }
    Ok(nodes)
}

/// The key that all members have in their files, if one of them still accepts another.
fn new_key(answers: &[FileCopy]) -> Option<Vec<u8>> {
    let all: Vec<Status> =
        answers.iter().map(|answer| Status::from_bytes(&answer.content)).collect::<Option<_>>()?;
    let id = &all.first()?.file_key_id;
    let is_everywhere = !id.is_empty() && all.iter().all(|it| it.file_key_id == *id);
    (is_everywhere && all.iter().any(|it| it.key_id != *id || it.accepts_previous))
        .then(|| id.clone())
}
