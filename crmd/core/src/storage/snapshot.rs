//! Snapshots: the document as XML, with its mark and a digest of itself in its last line.

use std::collections::VecDeque;

use crm_core::cib::{Element, Version, parse};
use crm_core::model::status;
use crm_messaging::group::{NodeId, RingId};
use sha2::{Digest as _, Sha256};

use super::files::Files;
use super::log::Digest;
use super::revisions;
use crate::controller::replica::{Chain, Link, Replica, head, version_at};
use crate::replication::{Head, Mark, Parting};

/// The newest one.
pub(super) const FILE: &str = "cib.xml";
/// How many older ones are kept (`cib-1.xml` is the newest of them).
const KEPT: usize = 8;
const MARK: &str = "<!-- crm snapshot";

/// A snapshot that has been read and found whole.
#[derive(Debug)]
pub(super) struct Snapshot {
    pub(super) replica: Replica,
    pub(super) digest: Digest,
    /// Written before there were eras.
    pub(super) old: bool,
}

/// Writes one, and returns its digest.
pub(super) fn write(files: &(impl Files + ?Sized), replica: &Replica) -> std::io::Result<Digest> {
    // First: what is newer than a snapshot is told from its digest, and what is missing is not.
    revisions::write(files, replica.revisions())?;
    let mut text = document(replica);
    let mark = replica.mark();
    let head_text = |head: Head| link_text(&(version_at(head.index), Chain(head.digest)));
    text.push_str(&format!(
        "{MARK} era={}.{} alone={} whole={} acknowledged={} chain={} links=",
        mark.era.seq,
        mark.era.representative,
        mark.alone,
        mark.whole,
        head_text(mark.acknowledged),
        replica.chain()
    ));
    text.push_str(&replica.links().iter().map(link_text).collect::<Vec<_>>().join(","));
    for (name, head) in [("branch", mark.branch), ("provisional", mark.provisional)] {
        text.extend(head.map(|head| format!(" {name}={}", head_text(head))));
    }
    if let Some(Parting { ring, head }) = mark.parting {
        text.push_str(&format!(
            " parting={}.{}@{}",
            ring.seq,
            ring.representative,
            head_text(head)
        ));
    }
    if mark.served_at_ms > 0 {
        text.push_str(&format!(" served={}", mark.served_at_ms));
    }
    let digest = Chain(Sha256::digest(text.as_bytes()).into());
    text.push_str(&format!(" sha256={digest} -->\n"));
    files.write("cib.xml.new", text.as_bytes())?;
    rotate(files)?;
    files.rename("cib.xml.new", FILE)?;
    files.sync()?;
    revisions::forget_previous(files)?;
    Ok(digest.0)
}

/// The CIB as text, without its status section.
pub(super) fn document(replica: &Replica) -> String {
    let mut document = replica.cib().clone();
    status::remove_section(&mut document);
    document.to_pretty()
}

fn older(number: usize) -> String {
    format!("cib-{number}.xml")
}

/// Moves the old ones on by one. The newest is linked, not moved: at every moment there is one.
fn rotate(files: &(impl Files + ?Sized)) -> std::io::Result<()> {
    (1..KEPT).rev().try_for_each(|n| files.rename(&older(n), &older(n + 1)))?;
    files.link(FILE, &older(1))
}

/// The snapshots that exist, newest first.
pub(super) fn names(files: &(impl Files + ?Sized)) -> Vec<String> {
    let all = std::iter::once(FILE.to_string()).chain((1..=KEPT).map(older));
    all.filter(|name| files.has(name)).collect()
}

/// Reads one.
///
/// # Errors
/// In words, what is wrong with it.
pub(super) fn read(files: &(impl Files + ?Sized), name: &str) -> Result<Snapshot, String> {
    let bytes = files.read(name).map_err(|e| e.to_string())?;
    let text = String::from_utf8(bytes).map_err(|e| e.to_string())?;
    let mark = text.rfind(MARK).ok_or("it has no digest")?;
    let end = text.rfind(" sha256=").filter(|e| *e > mark).ok_or("it has no digest")?;
    let stated = text[end + 8..].strip_suffix(" -->\n").ok_or("it is cut off")?;
    let digest = Chain(Sha256::digest(&text.as_bytes()[..end]).into());
    if Chain::parse(stated) != Some(digest) {
        return Err("its digest does not match".into());
    }
    let field = |name: &str| text[mark..end].split(' ').find_map(|w| w.strip_prefix(name));
    let chain = field("chain=").and_then(Chain::parse).ok_or("it has no chain")?;
    let links: VecDeque<Link> = field("links=").unwrap_or("").split(',').filter_map(link).collect();
    let cib: Element = parse(&text).map_err(|e| e.to_string())?;
    let mut replica = Replica::from_disk(cib, chain, links);
    let Some(era) = field("era=") else {
        return Ok(Snapshot { replica, digest: digest.0, old: true });
    };
    replica.set_mark(Mark {
        era: ring(era).ok_or("its era cannot be read")?,
        alone: field("alone=") == Some("true"),
        whole: field("whole=") == Some("true"),
        acknowledged: field("acknowledged=").and_then(link).map(head).unwrap_or_default(),
        branch: field("branch=").and_then(link).map(head),
        provisional: field("provisional=").and_then(link).map(head),
        parting: field("parting=").and_then(parting),
        served_at_ms: field("served=").and_then(|time| time.parse().ok()).unwrap_or(0),
    });
    Ok(Snapshot { replica, digest: digest.0, old: false })
}

fn ring(text: &str) -> Option<RingId> {
    let (seq, node) = text.split_once('.')?;
    Some(RingId { seq: seq.parse().ok()?, representative: NodeId(node.parse().ok()?) })
}

fn parting(text: &str) -> Option<Parting> {
    let (ring_text, head_text) = text.split_once('@')?;
    Some(Parting { ring: ring(ring_text)?, head: head(link(head_text)?) })
}

fn link_text((version, chain): &Link) -> String {
    format!("{}.{}:{chain}", version.admin_epoch, version.epoch)
}

fn link(text: &str) -> Option<Link> {
    let (version, chain) = text.split_once(':')?;
    let (admin_epoch, epoch) = version.split_once('.')?;
    let version = Version {
        admin_epoch: admin_epoch.parse().ok()?,
        epoch: epoch.parse().ok()?,
        num_updates: 0,
    };
    Some((version, Chain::parse(chain)?))
}
