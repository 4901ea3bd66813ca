//! Parses requests. The input is a private copy of what a client wrote, and every length in it is checked.

use bytes::Bytes;

use super::{Api, MAX_GROUP_NAME, MAX_KEY};

/// A request is too short for its fields, or a length in it is out of range. No client library sends such a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed;

/// A request to any service.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants are named after the services")]
pub enum Request {
    Cpg(CpgRequest),
    Quorum(QuorumRequest),
    Vote(VoteRequest),
    Cfg(CfgRequest),
    Cmap(CmapRequest),
    /// Any other ID. This includes CPG's zero-copy calls, which name files for the server to map.
    Unsupported(u32),
}

/// The position of a fragment in a message that libcpg has split.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names say it all")]
pub enum Fragment {
    First = 1,
    Middle = 2,
    Last = 3,
}

/// A call of libcpg.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants are named after the library's functions")]
pub enum CpgRequest {
    Join { group: Bytes, wants_ring: bool },
    Leave { group: Bytes },
    Mcast(Bytes),
    PartialMcast { total: usize, position: Fragment, data: Bytes },
    MembershipGet { group: Bytes },
    LocalGet,
    IterationInitialize { kind: u32, group: Bytes },
    IterationNext(u64),
    IterationFinalize(u64),
    Finalize,
}

/// A call of libquorum.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants are named after the library's functions")]
pub enum QuorumRequest {
    GetQuorate,
    TrackStart { flags: u32 },
    TrackStop,
    Initialize,
    ModelInitialize { model: u32 },
}

/// A call of libvotequorum.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants are named after the library's functions")]
pub enum VoteRequest {
    GetInfo { node: u32 },
    TrackStart { context: u64, flags: u32 },
    TrackStop,
}

/// A call of libcfg.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants are named after the library's functions")]
pub enum CfgRequest {
    KillNode { node: u32, reason: String },
    GetNodeAddrs { node: u32 },
    LocalGet,
    TrackStart,
    TrackStop,
}

/// A call of libcmap.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants are named after the library's functions")]
pub enum CmapRequest {
    Set { key: String, kind: u8, value: Bytes },
    Delete { key: String },
    Get { key: String, room: u64 },
    AdjustInt { key: String, step: i32 },
    IterInit { prefix: String },
    IterNext(u64),
    IterFinalize(u64),
    TrackAdd { key: String, events: u32, cookie: u64 },
    TrackDelete(u64),
    SetCurrentMap(u32),
}

impl Request {
    /// Parses one request to `api`.
    ///
    /// # Errors
    /// See [`Malformed`].
    pub fn parse(api: Api, bytes: &Bytes) -> Result<Request, Malformed> {
        let fields = Fields(bytes);
        let id = fields.u32(0)?;
        let request = match api {
            Api::Cpg => cpg(id, fields)?.map(Request::Cpg),
            Api::Quorum => quorum(id, fields)?.map(Request::Quorum),
            Api::VoteQuorum => votequorum(id, fields)?.map(Request::Vote),
            Api::Cfg => cfg(id, fields)?.map(Request::Cfg),
            Api::Cmap => cmap(id, fields)?.map(Request::Cmap),
        };
        Ok(request.unwrap_or(Request::Unsupported(id)))
    }
}

fn cpg(id: u32, f: Fields<'_>) -> Result<Option<CpgRequest>, Malformed> {
    Ok(Some(match id {
        // The PID at offset 152 is ignored in favor of the socket's credentials.
        0 => CpgRequest::Join { group: f.group(16)?, wants_ring: f.u32(160)? & 1 != 0 },
        1 => CpgRequest::Leave { group: f.group(16)? },
        2 => CpgRequest::Mcast(f.slice(40, f.length(32)?)?),
        3 => CpgRequest::MembershipGet { group: f.group(16)? },
        4 => CpgRequest::LocalGet,
        5 => {
            // The name is uninitialized unless one group is selected.
            let kind = f.u32(152)?;
            CpgRequest::IterationInitialize {
                kind,
                group: if kind == 2 { f.group(16)? } else { Bytes::new() },
            }
        }
        6 => CpgRequest::IterationNext(f.u64(16)?),
        7 => CpgRequest::IterationFinalize(f.u64(16)?),
        8 => CpgRequest::Finalize,
        12 => {
            let position = match f.u32(48)? {
                1 => Fragment::First,
                2 => Fragment::Middle,
                3 => Fragment::Last,
                _ => return Err(Malformed),
            };
            CpgRequest::PartialMcast {
                total: f.length(32)?,
                position,
                data: f.slice(56, f.length(40)?)?,
            }
        }
        _ => return Ok(None),
    }))
}

fn quorum(id: u32, f: Fields<'_>) -> Result<Option<QuorumRequest>, Malformed> {
    Ok(Some(match id {
        0 => QuorumRequest::GetQuorate,
        1 => QuorumRequest::TrackStart { flags: f.u32(16)? },
        2 => QuorumRequest::TrackStop,
        3 => QuorumRequest::Initialize,
        4 => QuorumRequest::ModelInitialize { model: f.u32(16)? },
        _ => return Ok(None),
    }))
}

fn votequorum(id: u32, f: Fields<'_>) -> Result<Option<VoteRequest>, Malformed> {
    Ok(Some(match id {
        0 => VoteRequest::GetInfo { node: f.u32(16)? },
        3 => VoteRequest::TrackStart { context: f.u64(16)?, flags: f.u32(24)? },
        4 => VoteRequest::TrackStop,
        _ => return Ok(None),
    }))
}

fn cfg(id: u32, f: Fields<'_>) -> Result<Option<CfgRequest>, Malformed> {
    Ok(Some(match id {
        2 => {
            let length = usize::from(u16::from_ne_bytes(f.array(24)?)).min(MAX_KEY);
            CfgRequest::KillNode { node: f.u32(16)?, reason: text(&f.slice(26, length)?) }
        }
        5 => CfgRequest::GetNodeAddrs { node: f.u32(16)? },
        6 => CfgRequest::LocalGet,
        10 => CfgRequest::TrackStart,
        11 => CfgRequest::TrackStop,
        _ => return Ok(None),
    }))
}

fn cmap(id: u32, f: Fields<'_>) -> Result<Option<CmapRequest>, Malformed> {
    Ok(Some(match id {
        0 => {
            let length = usize::try_from(f.u64(280)?).map_err(|_| Malformed)?;
            let [kind] = f.array(288)?;
            CmapRequest::Set { key: f.key(16)?, kind, value: f.slice(296, length)? }
        }
        1 => CmapRequest::Delete { key: f.key(16)? },
        2 => CmapRequest::Get { key: f.key(16)?, room: f.u64(280)? },
        3 => CmapRequest::AdjustInt { key: f.key(16)?, step: i32::from_ne_bytes(f.array(280)?) },
        4 => CmapRequest::IterInit { prefix: f.key(16)? },
        5 => CmapRequest::IterNext(f.u64(16)?),
        6 => CmapRequest::IterFinalize(f.u64(16)?),
        7 => CmapRequest::TrackAdd { key: f.key(16)?, events: f.u32(280)?, cookie: f.u64(288)? },
        8 => CmapRequest::TrackDelete(f.u64(16)?),
        9 => CmapRequest::SetCurrentMap(f.u32(16)?),
        _ => return Ok(None),
    }))
}

/// A C string as printable ASCII of the same length.
fn text(bytes: &[u8]) -> String {
    let printable = |&byte: &u8| if matches!(byte, b' '..=b'~') { char::from(byte) } else { '?' };
    bytes.iter().take_while(|byte| **byte != 0).map(printable).collect()
}

/// Reads fields by their offsets.
#[derive(Clone, Copy)]
struct Fields<'a>(&'a Bytes);

impl Fields<'_> {
    fn slice(self, offset: usize, length: usize) -> Result<Bytes, Malformed> {
        let end = offset.checked_add(length).filter(|end| *end <= self.0.len()).ok_or(Malformed)?;
        Ok(self.0.slice(offset..end))
    }

    fn array<const N: usize>(self, offset: usize) -> Result<[u8; N], Malformed> {
        self.0.get(offset..).and_then(<[u8]>::first_chunk).copied().ok_or(Malformed)
    }

    fn u32(self, offset: usize) -> Result<u32, Malformed> {
        self.array(offset).map(u32::from_ne_bytes)
    }

    fn u64(self, offset: usize) -> Result<u64, Malformed> {
        self.array(offset).map(u64::from_ne_bytes)
    }

    fn length(self, offset: usize) -> Result<usize, Malformed> {
        usize::try_from(self.u32(offset)?).map_err(|_| Malformed)
    }

    /// A group name is arbitrary bytes: `dlm_controld` includes the terminating zero. It is copied, so that it does
    /// not keep a large request allocated.
    fn group(self, offset: usize) -> Result<Bytes, Malformed> {
        match self.length(offset)? {
            length @ ..=MAX_GROUP_NAME => {
                Ok(Bytes::copy_from_slice(&self.slice(offset + 8, length)?))
            }
            _ => Err(Malformed),
        }
    }

    fn key(self, offset: usize) -> Result<String, Malformed> {
        match usize::from(u16::from_ne_bytes(self.array(offset)?)) {
            length @ ..=MAX_KEY => Ok(text(&self.slice(offset + 8, length)?)),
            _ => Err(Malformed),
        }
    }
}
