//! The cmap service: the configuration and the membership as typed keys, with change notifications.
//!
//! The daemon's keys are read-only. As in Corosync, clients may keep keys of their own, which exist only in the memory
//! of this node.

use std::collections::BTreeMap;
use std::ops::Bound;

use crm_messaging::group::View;

use super::{ClientId, Output};
use crate::Cluster;
use crate::wire::{Builder, CmapRequest, Packet, Status, count};

/// Keys with these prefixes belong to the daemon.
const RESERVED: [&str; 4] = ["totem.", "nodelist.", "quorum.", "runtime."];
/// The number of keys that clients may create, and the size of each value. Two values fit into the smallest buffer.
const MAX_CLIENT_KEYS: usize = 1024;
const MAX_VALUE: usize = 4096;
/// Open iterations, and trackers, per connection.
const MAX_HANDLES: usize = 64;

const TRACK_DELETE: u32 = 1;
const TRACK_MODIFY: u32 = 2;
const TRACK_ADD: u32 = 4;
const TRACK_PREFIX: u32 = 8;

const U8: u8 = 2;
const U32: u8 = 6;
const U64: u8 = 8;
const STRING: u8 = 11;
const BINARY: u8 = 12;

/// The IDs of replies and events.
mod id {
    pub const SET: u32 = 0;
    pub const DELETE: u32 = 1;
    pub const GET: u32 = 2;
    pub const ADJUST_INT: u32 = 3;
    pub const ITER_INIT: u32 = 4;
    pub const ITER_NEXT: u32 = 5;
    pub const ITER_FINALIZE: u32 = 6;
    pub const TRACK_ADD: u32 = 7;
    pub const TRACK_DELETE: u32 = 8;
    pub const NOTIFY: u32 = 9;
    pub const SET_CURRENT_MAP: u32 = 10;
}

#[derive(Clone, Default, PartialEq)]
struct Value {
    /// `cmap_value_types_t`; 0 for a value that does not exist.
    kind: u8,
    bytes: Vec<u8>,
}

impl Value {
    fn flag(value: bool) -> Value {
        Value { kind: U8, bytes: vec![value.into()] }
    }

    fn number(value: u32) -> Value {
        Value { kind: U32, bytes: value.to_ne_bytes().into() }
    }

    fn text(value: &[u8]) -> Value {
        Value {
            kind: STRING,
            bytes: value.iter().copied().take_while(|byte| *byte != 0).chain([0]).collect(),
        }
    }

    /// A client's value, if its size fits its type.
    fn checked(kind: u8, bytes: &[u8]) -> Option<Value> {
        let size = match kind {
            _ if bytes.len() > MAX_VALUE => return None,
            1 | 2 => 1,
            3 | 4 => 2,
            5 | 6 | 9 => 4,
            7 | 8 | 10 => 8,
            STRING => return Some(Value::text(bytes)),
            BINARY => bytes.len(),
            _ => return None,
        };
        (size == bytes.len()).then(|| Value { kind, bytes: bytes.to_vec() })
    }

    /// Adds to an integer of any width, wrapping around.
    fn adjusted(&self, step: i32) -> Option<Value> {
        let size = self.bytes.len();
        if !(1..=U64).contains(&self.kind) {
            return None;
        }
        let low = if cfg!(target_endian = "little") { 0..size } else { 8 - size..8 };
        let mut wide = [0; 8];
        wide[low.clone()].copy_from_slice(&self.bytes);
        let sum = u64::from_ne_bytes(wide).wrapping_add_signed(step.into());
        Some(Value { kind: self.kind, bytes: sum.to_ne_bytes()[low].to_vec() })
    }
}

struct Iteration {
    prefix: String,
    last: Option<String>,
}

struct Tracker {
    key: String,
    events: u32,
    /// The library's own handle, which notifications carry.
    cookie: u64,
}

#[derive(Default)]
pub(super) struct Cmap {
    values: BTreeMap<String, Value>,
    iterations: BTreeMap<(ClientId, u64), Iteration>,
    trackers: BTreeMap<(ClientId, u64), Tracker>,
    last_handle: u64,
}

fn is_reserved(key: &str) -> bool {
    RESERVED.iter().any(|prefix| key.starts_with(prefix))
}

impl Cmap {
    pub(super) fn disconnect(&mut self, id: ClientId) {
        self.iterations.retain(|(client, _), _| *client != id);
        self.trackers.retain(|(client, _), _| *client != id);
    }

    /// Brings the daemon's keys up to date, and notifies the trackers.
    pub(super) fn publish(&mut self, cluster: &Cluster, view: &View, out: &mut Vec<Output>) {
        let wanted = daemon_keys(cluster, view);
        let is_stale = |key: &&String| is_reserved(key) && !wanted.contains_key(*key);
        let stale: Vec<String> = self.values.keys().filter(is_stale).cloned().collect();
        stale.iter().for_each(|key| self.store(key, None, out));
        wanted.into_iter().for_each(|(key, value)| self.store(&key, Some(value), out));
    }

    pub(super) fn request(
        &mut self,
        id: ClientId,
        request: CmapRequest,
        out: &mut Vec<Output>,
    ) -> Packet {
        let (reply, outcome) = match request {
            CmapRequest::Get { key, room } => (id::GET, self.get(&key, room)),
            CmapRequest::Set { key, kind, value } => {
                let value = Value::checked(kind, &value).ok_or(Status::InvalidParam);
                (id::SET, self.write(id::SET, &key, value.map(Some), out))
            }
            CmapRequest::Delete { key } => {
                let change = self.values.get(&key).map(|_| None).ok_or(Status::NotExist);
                (id::DELETE, self.write(id::DELETE, &key, change, out))
            }
            CmapRequest::AdjustInt { key, step } => {
                let old = self.values.get(&key).ok_or(Status::NotExist);
                let new = old.and_then(|old| old.adjusted(step).ok_or(Status::InvalidParam));
                (id::ADJUST_INT, self.write(id::ADJUST_INT, &key, new.map(Some), out))
            }
            CmapRequest::IterInit { prefix } => {
                let handle = open(
                    &mut self.iterations,
                    &mut self.last_handle,
                    id,
                    Iteration { prefix, last: None },
                );
                (id::ITER_INIT, handle.map(|handle| Builder::new(id::ITER_INIT).u64(24, handle)))
            }
            CmapRequest::IterNext(handle) => (id::ITER_NEXT, self.next(id, handle)),
            CmapRequest::IterFinalize(handle) => {
                let found = self.iterations.remove(&(id, handle)).ok_or(Status::InvalidParam);
                (id::ITER_FINALIZE, found.map(|_| Builder::new(id::ITER_FINALIZE)))
            }
            CmapRequest::TrackAdd { events, .. } if events > 15 => {
                (id::TRACK_ADD, Err(Status::InvalidParam))
            }
            CmapRequest::TrackAdd { key, events, cookie } => {
                let handle = open(
                    &mut self.trackers,
                    &mut self.last_handle,
                    id,
                    Tracker { key, events, cookie },
                );
                (id::TRACK_ADD, handle.map(|handle| Builder::new(id::TRACK_ADD).u64(24, handle)))
            }
            CmapRequest::TrackDelete(handle) => {
                let found = self.trackers.remove(&(id, handle)).ok_or(Status::InvalidParam);
                (
                    id::TRACK_DELETE,
                    found.map(|tracker| Builder::new(id::TRACK_DELETE).u64(24, tracker.cookie)),
                )
            }
            CmapRequest::SetCurrentMap(0) => {
                (id::SET_CURRENT_MAP, Ok(Builder::new(id::SET_CURRENT_MAP)))
            }
            // There is no map of statistics.
            CmapRequest::SetCurrentMap(_) => (id::SET_CURRENT_MAP, Err(Status::NotSupported)),
        };
        outcome.map_or_else(|status| Packet::status(reply, status), Builder::build)
    }

    /// With no room, only the size and the type are returned.
    fn get(&self, key: &str, room: u64) -> Result<Builder, Status> {
        let value = self.values.get(key).ok_or(Status::NotExist)?;
        let size = value.bytes.len() as u64;
        let reply = Builder::new(id::GET).u64(24, size).bytes(32, &[value.kind]).pad(40);
        match room {
            0 => Ok(reply),
            _ if room < size => Err(Status::InvalidParam),
            _ => Ok(reply.append(&value.bytes)),
        }
    }

    fn next(&mut self, id: ClientId, handle: u64) -> Result<Builder, Status> {
        let Iteration { prefix, last } =
            self.iterations.get_mut(&(id, handle)).ok_or(Status::InvalidParam)?;
        let from = last.as_deref().map_or(Bound::Included(prefix.as_str()), Bound::Excluded);
        let entry = self.values.range::<str, _>((from, Bound::Unbounded)).next();
        let (key, value) =
            entry.filter(|(key, _)| key.starts_with(prefix.as_str())).ok_or(Status::NoSections)?;
        *last = Some(key.clone());
        Ok(Builder::new(id::ITER_NEXT)
            .key(24, key)
            .u64(288, value.bytes.len() as u64)
            .bytes(296, &[value.kind]))
    }

    /// Applies a client's change: a new value, or `None` to delete the key.
    fn write(
        &mut self,
        reply: u32,
        key: &str,
        change: Result<Option<Value>, Status>,
        out: &mut Vec<Output>,
    ) -> Result<Builder, Status> {
        if is_reserved(key) {
            return Err(Status::Access);
        }
        let value = change?;
        if key.len() < 3
            || !key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-/:".contains(&byte))
        {
            return Err(Status::InvalidParam);
        }
        let is_full =
            || self.values.keys().filter(|key| !is_reserved(key)).count() >= MAX_CLIENT_KEYS;
        if !self.values.contains_key(key) && is_full() {
            return Err(Status::NoResources);
        }
        self.store(key, value, out);
        Ok(Builder::new(reply))
    }

    fn store(&mut self, key: &str, new: Option<Value>, out: &mut Vec<Output>) {
        let old = match &new {
            Some(new) => self.values.insert(key.into(), new.clone()),
            None => self.values.remove(key),
        };
        let event = match (&old, &new) {
            _ if old == new => return,
            (None, _) => TRACK_ADD,
            (_, None) => TRACK_DELETE,
            _ => TRACK_MODIFY,
        };
        let (old, new) = (old.unwrap_or_default(), new.unwrap_or_default());
        for ((client, _), tracker) in &self.trackers {
            let is_prefix = tracker.events & TRACK_PREFIX != 0 || tracker.key.is_empty();
            let matches =
                if is_prefix { key.starts_with(&tracker.key) } else { key == tracker.key };
            if matches && tracker.events & event != 0 {
                let packet =
                    Builder::new(id::NOTIFY).u64(24, tracker.cookie).key(32, key).u32(296, event);
                let packet = packet.bytes(304, &[new.kind]).bytes(312, &[old.kind]);
                let packet =
                    packet.u64(320, new.bytes.len() as u64).u64(328, old.bytes.len() as u64);
                out.push(Output::Event(
                    *client,
                    packet.append(&new.bytes).append(&old.bytes).build(),
                ));
            }
        }
    }
}

/// Stores `entry` under a new handle of a connection.
fn open<T>(
    all: &mut BTreeMap<(ClientId, u64), T>,
    last: &mut u64,
    id: ClientId,
    entry: T,
) -> Result<u64, Status> {
    if all.range((id, 0)..=(id, u64::MAX)).count() >= MAX_HANDLES {
        return Err(Status::NoResources);
    }
    *last += 1;
    all.insert((id, *last), entry);
    Ok(*last)
}

/// `totem.rrp_mode` is deliberately absent: with it, `dlm_controld` would select SCTP instead of TCP.
fn daemon_keys(cluster: &Cluster, view: &View) -> BTreeMap<String, Value> {
    let mut keys = BTreeMap::new();
    let mut set = |key: &str, value| drop(keys.insert(key.to_owned(), value));
    set("totem.version", Value::number(2));
    set("totem.cluster_name", Value::text(cluster.name.as_bytes()));
    set("quorum.provider", Value::text(b"corosync_votequorum"));
    set("quorum.expected_votes", Value::number(cluster.quorum.expected_votes));
    if cluster.quorum.two_node {
        set("quorum.two_node", Value::flag(true));
    }
    if cluster.quorum.wait_for_all {
        set("quorum.wait_for_all", Value::flag(true));
    }
    set("runtime.votequorum.this_node_id", Value::number(cluster.local.0));
    set("runtime.votequorum.two_node", Value::flag(cluster.quorum.two_node));
    for (position, node) in cluster.nodes.iter().map(|node| &node.conf).enumerate() {
        let key = |name: &str| format!("nodelist.node.{position}.{name}");
        set(&key("nodeid"), Value::number(node.id.0));
        set(&key("name"), Value::text(node.name.as_bytes()));
        set(&key("quorum_votes"), Value::number(node.votes));
        for (link, address) in node.links() {
            set(&key(&format!("ring{link}_addr")), Value::text(address.as_bytes()));
        }
        if node.id == cluster.local {
            set("nodelist.local_node_pos", Value::number(count(position)));
        }
        let status: &[u8] = if view.members.contains(&node.id) { b"joined" } else { b"left" };
        set(&format!("runtime.members.{}.status", node.id), Value::text(status));
    }
    keys
}
