//! Asks other members for parts of their histories, through the local daemon.

use crm_api::history_query::{PIECE, Part};
use crm_api::proto::{FileCopy, FileQuery};
use crm_api::topic::Topic;
use crm_core::cib::{Element, parse};
use serde::de::DeserializeOwned;

use crate::access::{Access, AccessError, Result};

/// The largest transition input that is fetched.
const MAX_INPUT: usize = 512 << 20;

fn content(reply: Option<FileCopy>) -> Result<Vec<u8>> {
    match reply {
        Some(copy) if copy.trouble.is_empty() => Ok(copy.content.to_vec()),
        Some(copy) => Err(AccessError::Refused(copy.trouble)),
        None => Err(AccessError::Refused("it has not answered".into())),
    }
}

pub(super) fn cluster_conf(access: &mut dyn Access, node: &str) -> Result<Vec<u8>> {
    content(
        access.read_file(&FileQuery { nodes: vec![node.into()], ..FileQuery::default() })?.pop(),
    )
}

fn bytes(access: &mut dyn Access, node: &str, part: &Part) -> Result<Vec<u8>> {
    content(access.query_nodes(&Topic::History(part.clone()), &[node.into()])?.pop())
}

/// A part whose reply is JSON.
pub(super) fn ask<T: DeserializeOwned>(
    access: &mut dyn Access,
    node: &str,
    part: &Part,
) -> Result<T> {
    serde_json::from_slice(&bytes(access, node, part)?)
        .map_err(|e| AccessError::Refused(format!("its reply cannot be read: {e}")))
}

/// A transition input that `node` keeps.
pub(super) fn input(access: &mut dyn Access, node: &str, name: &str) -> Result<Element> {
    let mut all = Vec::new();
    loop {
        let piece =
            bytes(access, node, &Part::Input { name: name.into(), offset: all.len() as u64 })?;
        all.extend_from_slice(&piece);
        if piece.len() < PIECE {
            break;
        } else if all.len() > MAX_INPUT {
            return Err(AccessError::Refused(format!(
                "{name} has more than {} MiB",
                MAX_INPUT >> 20
            )));
        }
    }
    parse(&String::from_utf8_lossy(&all))
        .map_err(|source| AccessError::Malformed { path: format!("{name}.xml").into(), source })
}
