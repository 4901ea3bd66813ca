//! The C interfaces of libcpg, libquorum, libcmap and libvotequorum, as of Corosync 3.1.

use std::cell::RefCell;
use std::ffi::{CStr, CString, c_char, c_int, c_uint, c_void};
use std::fmt;
use std::marker::PhantomData;
use std::os::fd::BorrowedFd;
use std::ptr::null_mut;

use bytes::Bytes;
use crm_messaging::group::NodeId;
use nix::libc;

use crate::{CorosyncRing, Notice, Process};

type Handle = u64;
type Status = c_int;

const OK: Status = 1;
const LIBRARY: Status = 2;
const TRY_AGAIN: Status = 6;
const ACCESS: Status = 11;
const NOT_EXIST: Status = 12;
const MODEL_V1: c_int = 1;
const DELIVER_INITIAL_RING: c_uint = 1;
const TRACK_CHANGES: c_uint = 2;
const DISPATCH_ONE_NONBLOCKING: c_int = 4;
const AGREED: c_int = 2;
const REASON_LEAVE: u32 = 2;
const REASON_PROCESS_DOWN: u32 = 5;
const TYPE_U8: c_int = 2;
const TYPE_U32: c_int = 6;
const TYPE_STRING: c_int = 11;

/// Why a call has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// A library or one of its functions is not installed.
    Missing(String),
    /// Corosync does not run.
    NotRunning,
    /// Corosync cannot take the request now.
    Busy,
    /// Corosync does not admit this user.
    Denied,
    /// Corosync has no quorum provider.
    NoQuorumProvider,
    /// A function has returned another `cs_error_t`.
    Other(&'static str, i32),
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Missing(why) => {
                write!(f, "{why}; install Corosync 3.1 or later with its libraries")
            }
            Error::NotRunning => {
                write!(f, "Corosync is not running; start it with 'systemctl start corosync'")
            }
            Error::Busy => {
                write!(f, "Corosync is not ready; 'corosync-cfgtool -s' shows its state")
            }
            Error::Denied => write!(f, "Corosync denies access; run the daemon as root"),
            Error::NoQuorumProvider => {
                write!(
                    f,
                    "Corosync counts no votes; set 'provider: corosync_votequorum' in the quorum section of corosync.conf"
                )
            }
            Error::Other(function, status) => {
                write!(f, "{function} has failed with Corosync's error {status}")
            }
        }
    }
}

impl std::error::Error for Error {}

fn check(function: &'static str, status: Status) -> Result<(), Error> {
    match status {
        OK => Ok(()),
        LIBRARY => Err(Error::NotRunning),
        TRY_AGAIN => Err(Error::Busy),
        ACCESS => Err(Error::Denied),
        other => Err(Error::Other(function, other)),
    }
}

#[repr(C)]
struct Name {
    length: u32,
    value: [u8; 128],
}

impl Name {
    fn new(text: &str) -> Name {
        let mut name = Name { length: 0, value: [0; 128] };
        for (place, byte) in name.value.iter_mut().zip(text.bytes()) {
            *place = byte;
            name.length += 1;
        }
        name
    }
}

#[repr(C)]
struct Address {
    node: u32,
    pid: u32,
    reason: u32,
}

#[repr(C)]
struct Ring {
    node: u32,
    seq: u64,
}

type OnChange = unsafe extern "C" fn(
    Handle,
    *const Name,
    *const Address,
    usize,
    *const Address,
    usize,
    *const Address,
    usize,
);

#[repr(C)]
struct CpgModel {
    model: c_int,
    on_message: unsafe extern "C" fn(Handle, *const Name, u32, u32, *const u8, usize),
    on_change: OnChange,
    on_ring: unsafe extern "C" fn(Handle, Ring, u32, *const u32),
    flags: c_uint,
}

#[repr(C)]
struct QuorumModel {
    model: c_int,
    on_verdict: extern "C" fn(Handle, u32, Ring, u32, *const u32),
    on_nodes: Option<extern "C" fn()>,
}

#[repr(C)]
struct VoteInfo {
    /// The node's ID, state, votes and expected votes; the highest expected votes, the total votes and the quorum.
    counts: [c_uint; 7],
    flags: c_uint,
    device_votes: c_uint,
    device_name: [c_char; 255],
}

thread_local! {
    /// What the callbacks have received. They run on the thread that dispatches.
    static RECEIVED: RefCell<Vec<Notice>> = const { RefCell::new(Vec::new()) };
}

fn push(notice: Notice) {
    RECEIVED.with_borrow_mut(|received| received.push(notice));
}

/// # Safety
/// Unless `length` is 0, `start` points to so many elements, which outlive `'a`.
unsafe fn slice<'a, T>(start: *const T, length: usize) -> &'a [T] {
    // SAFETY: the caller's promise.
    if length == 0 { &[] } else { unsafe { std::slice::from_raw_parts(start, length) } }
}

unsafe extern "C" fn on_message(
    _: Handle,
    _: *const Name,
    node: u32,
    pid: u32,
    data: *const u8,
    length: usize,
) {
    // SAFETY: libcpg passes a buffer of that length, which is valid during the call.
    let data = Bytes::copy_from_slice(unsafe { slice(data, length) });
    push(Notice::Message { from: Process { node: NodeId(node), pid }, data });
}

unsafe extern "C" fn on_change(
    _: Handle,
    _: *const Name,
    members: *const Address,
    member_count: usize,
    left: *const Address,
    left_count: usize,
    _: *const Address,
    _: usize,
) {
    // SAFETY: libcpg passes arrays of these lengths, which are valid during the call.
    let (members, left) = unsafe { (slice(members, member_count), slice(left, left_count)) };
    let process = |address: &Address| Process { node: NodeId(address.node), pid: address.pid };
    let ended =
        left.iter().filter(|address| matches!(address.reason, REASON_LEAVE | REASON_PROCESS_DOWN));
    push(Notice::Group {
        members: members.iter().map(process).collect(),
        ended: ended.map(process).collect(),
    });
}

unsafe extern "C" fn on_ring(_: Handle, ring: Ring, count: u32, nodes: *const u32) {
    // SAFETY: libcpg passes an array of that length, which is valid during the call.
    let nodes = unsafe { slice(nodes, count as usize) }.iter().copied().map(NodeId).collect();
    push(Notice::Ring { id: CorosyncRing { representative: ring.node, seq: ring.seq }, nodes });
}

extern "C" fn on_verdict(_: Handle, quorate: u32, ring: Ring, _: u32, _: *const u32) {
    push(Notice::Verdict {
        ring: CorosyncRing { representative: ring.node, seq: ring.seq },
        quorate: quorate != 0,
    });
}

/// The address of a function. Its library is never unloaded.
fn symbol(library: &CStr, name: &str) -> Result<*mut c_void, Error> {
    let name = CString::new(name).unwrap_or_default();
    // SAFETY: both names end with a zero. The text of `dlerror` is copied before the next call on this thread.
    unsafe {
        let handle = libc::dlopen(library.as_ptr(), libc::RTLD_NOW | libc::RTLD_LOCAL);
        let address = if handle.is_null() { handle } else { libc::dlsym(handle, name.as_ptr()) };
        if !address.is_null() {
            return Ok(address);
        }
        let why = libc::dlerror();
        let why = if why.is_null() { library } else { CStr::from_ptr(why) };
        Err(Error::Missing(why.to_string_lossy().into_owned()))
    }
}

/// Declares the functions of the libraries, which all return a `cs_error_t`.
macro_rules! functions {
    ($table:ident: $($library:literal { $($name:ident($($argument:ty),*);)* })*) => {
        struct $table {
            $($($name: unsafe extern "C" fn($($argument),*) -> Status,)*)*
        }

        impl $table {
            fn load() -> Result<$table, Error> {
                Ok($table {
                    $($($name: {
                        let address = symbol($library, stringify!($name))?;
                        // SAFETY: the library's version fixes the signature of this function.
                        unsafe { std::mem::transmute::<*mut c_void, unsafe extern "C" fn($($argument),*) -> Status>(address) }
                    },)*)*
                })
            }
        }
    };
}

functions! {
    Functions:
    c"libcpg.so.4" {
        cpg_model_initialize(*mut Handle, c_int, *const CpgModel, *mut c_void);
        cpg_finalize(Handle);
        cpg_fd_get(Handle, *mut c_int);
        cpg_dispatch(Handle, c_int);
        cpg_join(Handle, *const Name);
        cpg_leave(Handle, *const Name);
        cpg_local_get(Handle, *mut c_uint);
        cpg_mcast_joined(Handle, c_int, *const libc::iovec, c_uint);
    }
    c"libquorum.so.5" {
        quorum_model_initialize(*mut Handle, c_int, *const QuorumModel, *mut u32, *mut c_void);
        quorum_finalize(Handle);
        quorum_fd_get(Handle, *mut c_int);
        quorum_dispatch(Handle, c_int);
        quorum_trackstart(Handle, c_uint);
    }
    c"libcmap.so.4" {
        cmap_initialize(*mut Handle);
        cmap_finalize(Handle);
        cmap_get(Handle, *const c_char, *mut u8, *mut usize, *mut c_int);
        cmap_set_uint8(Handle, *const c_char, u8);
    }
}

functions! {
    VoteFunctions:
    c"libvotequorum.so.8" {
        votequorum_initialize(*mut Handle, *const c_void);
        votequorum_finalize(Handle);
        votequorum_getinfo(Handle, c_uint, *mut VoteInfo);
    }
}

/// Calls a function of the libraries.
macro_rules! call {
    ($client:expr, $name:ident($($argument:expr),*)) => {{
        // SAFETY: every pointer argument refers to a live value of the declared type, and is not kept beyond the call. The
        // libraries validate handles themselves.
        let status = unsafe { ($client.functions.$name)($($argument),*) };
        check(stringify!($name), status)
    }};
}

/// One connection of each library.
pub struct Client {
    functions: Functions,
    cpg: Handle,
    quorum: Handle,
    cmap: Handle,
    /// How many of these three are open.
    open: usize,
    descriptors: [c_int; 2],
    /// The callbacks use thread-local storage.
    _not_send: PhantomData<*const ()>,
}

impl Client {
    pub fn connect() -> Result<Client, Error> {
        let functions = Functions::load()?;
        let mut it = Client {
            functions,
            cpg: 0,
            quorum: 0,
            cmap: 0,
            open: 0,
            descriptors: [-1; 2],
            _not_send: PhantomData,
        };
        let model = CpgModel {
            model: MODEL_V1,
            on_message,
            on_change,
            on_ring,
            flags: DELIVER_INITIAL_RING,
        };
        call!(it, cpg_model_initialize(&mut it.cpg, MODEL_V1, &model, null_mut()))?;
        it.open += 1;
        let (model, mut has_provider) =
            (QuorumModel { model: MODEL_V1, on_verdict, on_nodes: None }, 0);
        call!(
            it,
            quorum_model_initialize(
                &mut it.quorum,
                MODEL_V1,
                &model,
                &mut has_provider,
                null_mut()
            )
        )?;
        it.open += 1;
        call!(it, cmap_initialize(&mut it.cmap))?;
        it.open += 1;
        if has_provider == 0 {
            return Err(Error::NoQuorumProvider);
        }
        call!(it, cpg_fd_get(it.cpg, &mut it.descriptors[0]))?;
        call!(it, quorum_fd_get(it.quorum, &mut it.descriptors[1]))?;
        call!(it, quorum_trackstart(it.quorum, TRACK_CHANGES))?;
        Ok(it)
    }

    /// Those of CPG and of quorum.
    pub fn descriptors(&self) -> [BorrowedFd<'_>; 2] {
        // SAFETY: `connect` has got both, and they stay open until the handles are finalized in `drop`.
        self.descriptors.map(|fd| unsafe { BorrowedFd::borrow_raw(fd) })
    }

    pub fn local_node(&self) -> Result<u32, Error> {
        let mut node = 0;
        call!(self, cpg_local_get(self.cpg, &mut node)).map(|()| node)
    }

    pub fn join(&self, group: &str) -> Result<(), Error> {
        call!(self, cpg_join(self.cpg, &Name::new(group)))
    }

    pub fn leave(&self, group: &str) -> Result<(), Error> {
        call!(self, cpg_leave(self.cpg, &Name::new(group)))
    }

    pub fn multicast(&self, data: &[u8]) -> Result<(), Error> {
        let part = libc::iovec { iov_base: data.as_ptr().cast_mut().cast(), iov_len: data.len() };
        call!(self, cpg_mcast_joined(self.cpg, AGREED, &part, 1))
    }

    /// Reads up to `limit` events from each of the chosen libraries, without waiting.
    pub fn dispatch(&self, cpg: bool, quorum: bool, limit: usize) -> Result<Vec<Notice>, Error> {
        let drain = |is_ready: bool, one: &dyn Fn() -> Result<(), Error>| match (0..limit)
            .take_while(|_| is_ready)
            .try_for_each(|_| one())
        {
            Err(Error::Busy) => Ok(()),
            outcome => outcome,
        };
        drain(cpg, &|| call!(self, cpg_dispatch(self.cpg, DISPATCH_ONE_NONBLOCKING)))?;
        drain(quorum, &|| call!(self, quorum_dispatch(self.quorum, DISPATCH_ONE_NONBLOCKING)))?;
        Ok(RECEIVED.take())
    }

    /// The type and value of a key, if it exists.
    fn get(&self, key: &str) -> Result<Option<(c_int, Vec<u8>)>, Error> {
        let (key, mut value) = (CString::new(key).unwrap_or_default(), vec![0; 256]);
        let (mut length, mut kind) = (value.len(), 0);
        match call!(
            self,
            cmap_get(self.cmap, key.as_ptr(), value.as_mut_ptr(), &mut length, &mut kind)
        ) {
            Err(Error::Other(_, NOT_EXIST)) => Ok(None),
            outcome => {
                value.truncate(length);
                outcome.map(|()| Some((kind, value)))
            }
        }
    }

    pub fn set_byte(&self, key: &str, value: u8) -> Result<(), Error> {
        let key = CString::new(key).unwrap_or_default();
        call!(self, cmap_set_uint8(self.cmap, key.as_ptr(), value))
    }

    pub fn exists(&self, key: &str) -> Result<bool, Error> {
        Ok(self.get(key)?.is_some())
    }

    /// The value of a numeric key. Corosync stores those that it does not interpret itself as text.
    pub fn number(&self, key: &str) -> Result<Option<u32>, Error> {
        Ok(self.get(key)?.and_then(|(kind, value)| match kind {
            TYPE_U8 => value.first().map(|byte| u32::from(*byte)),
            TYPE_U32 => value.first_chunk().map(|bytes| u32::from_ne_bytes(*bytes)),
            TYPE_STRING => CStr::from_bytes_until_nul(&value).ok()?.to_str().ok()?.parse().ok(),
            _ => None,
        }))
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        // A connection that has ended has nothing left to report.
        let _ = (self.open > 2).then(|| call!(self, cmap_finalize(self.cmap)));
        let _ = (self.open > 1).then(|| call!(self, quorum_finalize(self.quorum)));
        let _ = (self.open > 0).then(|| call!(self, cpg_finalize(self.cpg)));
    }
}

/// A connection of libvotequorum.
pub struct VoteClient {
    functions: VoteFunctions,
    handle: Handle,
}

impl VoteClient {
    pub fn connect() -> Result<VoteClient, Error> {
        let functions = VoteFunctions::load()?;
        let mut client = VoteClient { functions, handle: 0 };

        call!(client, votequorum_initialize(&mut client.handle, std::ptr::null()))?;
        Ok(client)
    }

    /// The `VOTEQUORUM_INFO_*` flags of a node.
    pub fn flags(&self, node: u32) -> Result<u32, Error> {
        let mut info =
            VoteInfo { counts: [0; 7], flags: 0, device_votes: 0, device_name: [0; 255] };

        call!(self, votequorum_getinfo(self.handle, node, &mut info))?;
        Ok(info.flags)
    }
}

impl Drop for VoteClient {
    fn drop(&mut self) {
        // The library rejects the handle of a connection that has failed or ended.
        let _ = call!(self, votequorum_finalize(self.handle));
    }
}
