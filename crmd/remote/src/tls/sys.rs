//! GnuTLS, loaded at run time so that only clusters with pre-shared keys need it. A session works on memory buffers.

#![allow(unsafe_code)]

use std::collections::VecDeque;
use std::ffi::{CStr, c_char, c_int, c_uint, c_void};
use std::ptr::null_mut;
use std::sync::{Arc, OnceLock};

use nix::errno::Errno;
use nix::libc;

const LIBRARY: &CStr = c"libgnutls.so.30";
/// Pacemaker's priorities, and a key exchange with forward secrecy for servers that allow it.
const PRIORITIES: &CStr = c"NORMAL:+ECDHE-PSK:+DHE-PSK:+PSK";
const IDENTITY: &CStr = c"lrmd";

const SERVER: c_uint = 1;
const CLIENT: c_uint = 1 << 1;
const NONBLOCK: c_uint = 1 << 3;
const NO_TICKETS: c_uint = 1 << 10;
const CRD_PSK: c_int = 4;
const PSK_KEY_RAW: c_int = 0;
const SHUT_WR: c_int = 1;
const E_AGAIN: c_int = -28;
const E_INTERRUPTED: c_int = -52;

type Handle = *mut c_void;

#[repr(C)]
struct Datum {
    data: *mut u8,
    size: c_uint,
}

/// Declares the functions that are used, with the signatures of `gnutls.h`.
macro_rules! functions {
    ($($name:ident($($argument:ty),*) $(-> $result:ty)?;)*) => {
        struct Library {
            $($name: unsafe extern "C" fn($($argument),*) $(-> $result)?,)*
            malloc: unsafe extern "C" fn(usize) -> *mut c_void,
        }

        impl Library {
            fn load() -> Result<Library, String> {
                // SAFETY: the name is a C string. The library is never unloaded.
                let library = unsafe { libc::dlopen(LIBRARY.as_ptr(), libc::RTLD_NOW) };
                if library.is_null() {
                    return Err("a pre-shared key needs libgnutls.so.30, which cannot be loaded: \
                                install the package libgnutls30 or gnutls".into());
                }
                let find = |name: &str| {
                    // SAFETY: the handle is valid, and every name below ends with a NUL.
                    let symbol = unsafe { libc::dlsym(library, name.as_ptr().cast()) };
                    let missing = || format!("GnuTLS is too old: it lacks {}", name.trim_end_matches('\0'));
                    (!symbol.is_null()).then_some(symbol).ok_or_else(missing)
                };
                Ok(Library {
                    $($name: {
                        let symbol = find(concat!("gnutls_", stringify!($name), "\0"))?;
                        // SAFETY: the function has this signature in every release with this soname.
                        unsafe {
                            std::mem::transmute::<Handle, unsafe extern "C" fn($($argument),*) $(-> $result)?>(symbol)
                        }
                    },)*
                    malloc: {
                        let variable = find("gnutls_malloc\0")?;
                        // SAFETY: this symbol is a variable that points to the allocator.
                        unsafe { *variable.cast() }
                    },
                })
            }
        }
    };
}

functions! {
    init(*mut Handle, c_uint) -> c_int;
    deinit(Handle);
    priority_set_direct(Handle, *const c_char, *mut *const c_char) -> c_int;
    credentials_set(Handle, c_int, Handle) -> c_int;
    psk_allocate_client_credentials(*mut Handle) -> c_int;
    psk_free_client_credentials(Handle);
    psk_set_client_credentials(Handle, *const c_char, *const Datum, c_int) -> c_int;
    psk_allocate_server_credentials(*mut Handle) -> c_int;
    psk_free_server_credentials(Handle);
    psk_set_server_credentials_function(Handle, unsafe extern "C" fn(Handle, *const c_char, *mut Datum) -> c_int);
    transport_set_ptr(Handle, Handle);
    transport_get_ptr(Handle) -> Handle;
    transport_set_push_function(Handle, unsafe extern "C" fn(Handle, *const u8, usize) -> isize);
    transport_set_pull_function(Handle, unsafe extern "C" fn(Handle, *mut u8, usize) -> isize);
    transport_set_pull_timeout_function(Handle, unsafe extern "C" fn(Handle, c_uint) -> c_int);
    handshake_set_timeout(Handle, c_uint);
    handshake(Handle) -> c_int;
    auth_get_type(Handle) -> c_int;
    record_send(Handle, *const u8, usize) -> isize;
    record_recv(Handle, *mut u8, usize) -> isize;
    bye(Handle, c_int) -> c_int;
    strerror(c_int) -> *const c_char;
}

fn library() -> Result<&'static Library, String> {
    static LOADED: OnceLock<Result<Library, String>> = OnceLock::new();
    LOADED.get_or_init(Library::load).as_ref().map_err(Clone::clone)
}

/// The side of a connection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Client,
    Server,
}

/// What the callbacks work on.
struct Transport {
    incoming: VecDeque<u8>,
    outgoing: Vec<u8>,
    key: Arc<[u8]>,
}

unsafe extern "C" fn push(transport: Handle, data: *const u8, length: usize) -> isize {
    // SAFETY: GnuTLS passes the session's transport, to which no reference exists during its calls, and `length` bytes.
    let (transport, data) =
        unsafe { (&mut *transport.cast::<Transport>(), std::slice::from_raw_parts(data, length)) };
    transport.outgoing.extend_from_slice(data);
    length.cast_signed()
}

unsafe extern "C" fn pull(transport: Handle, data: *mut u8, room: usize) -> isize {
    // SAFETY: as in `push`.
    let incoming = unsafe { &mut (*transport.cast::<Transport>()).incoming };
    let available = incoming.make_contiguous();
    let length = available.len().min(room);
    if length == 0 {
        Errno::EAGAIN.set();
        return -1;
    }
    // SAFETY: GnuTLS provides `room` bytes of its own.
    unsafe { data.copy_from_nonoverlapping(available.as_ptr(), length) };
    incoming.drain(..length);
    length.cast_signed()
}

/// Claims that data is there. `pull` then reports that there is none yet, and the caller keeps the time.
unsafe extern "C" fn pull_timeout(_: Handle, _: c_uint) -> c_int {
    1
}

/// Gives the server its key, whatever identity the client names.
unsafe extern "C" fn server_key(session: Handle, _: *const c_char, datum: *mut Datum) -> c_int {
    let Ok(library) = library() else { return -1 };
    // SAFETY: the session's transport is a `Transport`. GnuTLS provides the datum, and frees the copy itself.
    unsafe {
        let key = &(*(library.transport_get_ptr)(session).cast::<Transport>()).key;
        let Ok(size) = c_uint::try_from(key.len()) else { return -1 };
        let data = (library.malloc)(key.len()).cast::<u8>();
        if data.is_null() {
            return -1;
        }
        data.copy_from_nonoverlapping(key.as_ptr(), key.len());
        datum.write(Datum { data, size });
    }
    0
}

/// One TLS session. Methods return `Ok(None)` when they need more input from [`Session::feed`].
pub(super) struct Session {
    library: &'static Library,
    role: Role,
    session: Handle,
    credentials: Handle,
    /// Owned. It is not a `Box`, because GnuTLS holds a pointer to it, too.
    transport: *mut Transport,
    is_closed: bool,
}

// SAFETY: a GnuTLS session may move between threads, and every call on it takes `&mut self`.
unsafe impl Send for Session {}

impl Session {
    pub(super) fn new(role: Role, key: Arc<[u8]>) -> Result<Session, String> {
        let library = library()?;
        let size = c_uint::try_from(key.len()).map_err(|_| "the key is too long")?;
        let datum = Datum { data: key.as_ptr().cast_mut(), size };
        let transport = Transport { incoming: VecDeque::new(), outgoing: Vec::new(), key };
        let mut this = Session {
            library,
            role,
            session: null_mut(),
            credentials: null_mut(),
            transport: Box::into_raw(Box::new(transport)),
            is_closed: false,
        };
        let check = |code: c_int| if code < 0 { Err(describe(library, code)) } else { Ok(()) };
        // SAFETY: each handle is used only after its creation has succeeded, and `Drop` frees those that exist. The
        // key is only read, and the transport outlives the session.
        unsafe {
            let mut session = null_mut();
            let side = if role == Role::Client { CLIENT } else { SERVER };
            check((library.init)(&raw mut session, side | NONBLOCK | NO_TICKETS))?;
            this.session = session;
            if role == Role::Client {
                check((library.psk_allocate_client_credentials)(&raw mut this.credentials))?;
                let set = library.psk_set_client_credentials;
                check(set(this.credentials, IDENTITY.as_ptr(), &raw const datum, PSK_KEY_RAW))?;
            } else {
                check((library.psk_allocate_server_credentials)(&raw mut this.credentials))?;
                (library.psk_set_server_credentials_function)(this.credentials, server_key);
            }
            check((library.credentials_set)(session, CRD_PSK, this.credentials))?;
            check((library.priority_set_direct)(session, PRIORITIES.as_ptr(), null_mut()))?;
            (library.transport_set_ptr)(session, this.transport.cast());
            (library.transport_set_push_function)(session, push);
            (library.transport_set_pull_function)(session, pull);
            (library.transport_set_pull_timeout_function)(session, pull_timeout);
            (library.handshake_set_timeout)(session, 0);
        }
        Ok(this)
    }

    fn transport(&mut self) -> &mut Transport {
        // SAFETY: the pointer is valid until `Drop`, and GnuTLS uses it only during calls that borrow `self`.
        unsafe { &mut *self.transport }
    }

    /// Adds bytes from the peer.
    pub(super) fn feed(&mut self, bytes: &[u8]) {
        self.transport().incoming.extend(bytes);
    }

    /// The bytes for the peer. The caller removes those that it has sent.
    pub(super) fn outgoing(&mut self) -> &mut Vec<u8> {
        &mut self.transport().outgoing
    }

    /// Repeats a call for as long as it asks for input that is there already.
    fn drive(&mut self, call: impl Fn(Handle) -> isize) -> Result<Option<usize>, String> {
        loop {
            let before = self.transport().incoming.len();
            let result = call(self.session);
            if let Ok(length) = usize::try_from(result) {
                return Ok(Some(length));
            }
            match c_int::try_from(result).unwrap_or(c_int::MIN) {
                E_AGAIN | E_INTERRUPTED if self.transport().incoming.len() == before => {
                    return Ok(None);
                }
                E_AGAIN | E_INTERRUPTED => {}
                code => return Err(describe(self.library, code)),
            }
        }
    }

    pub(super) fn handshake(&mut self) -> Result<Option<()>, String> {
        let library = self.library;
        // SAFETY: the session is valid.
        let step = self.drive(|session| unsafe { (library.handshake)(session) } as isize)?;
        // SAFETY: the same.
        if step.is_some() && unsafe { (library.auth_get_type)(self.session) } != CRD_PSK {
            return Err("the peer did not use the key".into());
        }
        Ok(step.map(drop))
    }

    /// Decrypts into `buffer`. A length of 0 means that the peer has closed the session.
    pub(super) fn read(&mut self, buffer: &mut [u8]) -> Result<Option<usize>, String> {
        let (receive, data, room) = (self.library.record_recv, buffer.as_mut_ptr(), buffer.len());
        // SAFETY: the session is valid, and `buffer` has `room` bytes.
        self.drive(|session| unsafe { receive(session, data, room) })
    }

    /// Encrypts the beginning of `bytes` as one record, and returns its length.
    pub(super) fn write(&mut self, bytes: &[u8]) -> Result<usize, String> {
        let send = self.library.record_send;
        // SAFETY: the session is valid, and the bytes are only read.
        let sent = self.drive(|session| unsafe { send(session, bytes.as_ptr(), bytes.len()) })?;
        sent.ok_or_else(|| describe(self.library, E_AGAIN))
    }

    /// Queues the alert that ends the session.
    pub(super) fn close(&mut self) {
        if !std::mem::replace(&mut self.is_closed, true) {
            // SAFETY: the session is valid.
            unsafe { (self.library.bye)(self.session, SHUT_WR) };
        }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        let free_credentials = match self.role {
            Role::Client => self.library.psk_free_client_credentials,
            Role::Server => self.library.psk_free_server_credentials,
        };
        // SAFETY: all three are owned, and the session, which refers to the other two, goes first.
        unsafe {
            if !self.session.is_null() {
                (self.library.deinit)(self.session);
            }
            if !self.credentials.is_null() {
                free_credentials(self.credentials);
            }
            drop(Box::from_raw(self.transport));
        }
    }
}

fn describe(library: &Library, code: c_int) -> String {
    // SAFETY: the function returns a static C string for every code.
    let text = unsafe { CStr::from_ptr((library.strerror)(code)) };
    format!("GnuTLS: {}", text.to_string_lossy().trim_end_matches('.'))
}
