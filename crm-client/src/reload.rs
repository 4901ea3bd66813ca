//! The steps of a reload: the members adopt replaced files and keys, take the node list, and compare their settings.

use crm_api::proto::{FileCopy, ReloadRequest};
use crm_api::topic::Topic;
use crm_messaging::config::{ClusterConf, list_record, with_nodes};
use crm_messaging::group::ListId;
use crm_messaging::link::rotation::{Request, Status, Step};

use crate::access::{Access, AccessError};
use crate::paths;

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

/// Gives the cluster the nodes and the name of a cluster.conf. A tool's file has no list number, and changes the current list.
///
/// # Errors
/// The daemon refuses the list.
pub fn submit_nodes(access: &mut dyn Access, text: &str) -> Result<(), AccessError> {
    let has_no_number = |conf: &ClusterConf| conf.list == ListId::default();
    let current = list_record::number(&paths::state());
    // If the file has a number by now, the text is from before another change, and must be refused.
    let is_from_tool = current != ListId::default()
        && ClusterConf::load(&paths::cluster_conf()).is_ok_and(|own| has_no_number(&own));

    match ClusterConf::parse("cluster.conf", text) {
        Ok(conf) if is_from_tool && has_no_number(&conf) => {
            let numbered = with_nodes(text, &conf.nodes, current).map_err(AccessError::Invalid)?;
            access.change_nodes(&numbered)
        }
        _ => access.change_nodes(text),
    }
}

/// Whether two nodes' copies of cluster.conf have the same values for the settings that must agree.
pub fn agree(one: &FileCopy, other: &FileCopy) -> bool {
    let parse = |copy: &FileCopy| ClusterConf::from_bytes(&copy.path, &copy.content).ok();
    one.sha1 == other.sha1
        || parse(one).zip(parse(other)).is_some_and(|(one, other)| one.agrees_with(&other))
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

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "totem {\ntoken: 3000\ninterface {\nbindnetaddr: 10.0.0.7\nmcastport: 5405\n}\n}\n\
        logging {\ndebug: off\n}\nnodelist {\nchange: 1.1\nnode {\nring0_addr: 10.0.0.1\n}\n}\n";

    fn agrees_after(old: &str, new: &str) -> bool {
        let copy = |text: String| FileCopy {
            sha1: text.clone(),
            content: text.into_bytes().into(),
            ..FileCopy::default()
        };
        agree(&copy(TEXT.into()), &copy(TEXT.replace(old, new)))
    }

    #[test]
    fn only_settings_that_must_agree_are_compared() {
        assert!(agrees_after("10.0.0.7", "10.0.0.8"));
        assert!(agrees_after("change: 1.1", "# managed"));
        assert!(agrees_after("off", "on"));

        assert!(!agrees_after("3000", "4000"));
        assert!(!agrees_after("5405", "5407"));
        assert!(!agrees_after("10.0.0.1", "10.0.0.2"));
        assert!(!agrees_after("totem {", "totem"));
    }
}
