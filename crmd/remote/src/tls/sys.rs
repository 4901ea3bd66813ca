//! GnuTLS, loaded at run time so that only clusters with Pacemaker's remote credentials need it.
//! A session works on memory buffers.

#![allow(unsafe_code)]

use std::collections::VecDeque;
use std::ffi::{CStr, CString, c_char, c_int, c_uint, c_void};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::ptr::{null, null_mut};
use std::sync::OnceLock;

use nix::errno::Errno;
use nix::libc;

use super::{CertificateFiles, Gnutls, PRIORITIES, Secret};

const LIBRARY: &CStr = c"libgnutls.so.30";
const DEFAULT_PRIORITIES: &str = "NORMAL";
/// Pacemaker's key exchanges, after one with forward secrecy for servers that allow it.
const PSK_PRIORITIES: &str = ":+ECDHE-PSK:+DHE-PSK:+PSK";
const IDENTITY: &CStr = c"lrmd";

const SERVER: c_uint = 1;
const CLIENT: c_uint = 1 << 1;
const NONBLOCK: c_uint = 1 << 3;
const NO_TICKETS: c_uint = 1 << 10;
const CRD_CERTIFICATE: c_int = 1;
const CRD_PSK: c_int = 4;
const PSK_KEY_RAW: c_int = 0;
const X509_FMT_PEM: c_int = 1;
const CRT_X509: c_int = 1;
const CERT_REQUIRE: c_int = 2;
const SHUT_WR: c_int = 1;
const E_FATAL_ALERT_RECEIVED: c_int = -12;
const E_AGAIN: c_int = -28;
const E_INTERRUPTED: c_int = -52;
const E_CERTIFICATE_VERIFICATION_ERROR: c_int = -348;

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
            free: unsafe extern "C" fn(*mut c_void),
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
                    free: {
                        let variable = find("gnutls_free\0")?;
                        // SAFETY: likewise.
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
    certificate_allocate_credentials(*mut Handle) -> c_int;
    certificate_free_credentials(Handle);
    certificate_set_x509_trust_file(Handle, *const c_char, c_int) -> c_int;
    certificate_set_x509_crl_file(Handle, *const c_char, c_int) -> c_int;
    certificate_set_x509_key_file(Handle, *const c_char, *const c_char, c_int) -> c_int;
    certificate_server_set_request(Handle, c_int);
    certificate_verification_status_print(c_uint, c_int, *mut Datum, c_uint) -> c_int;
    session_set_verify_cert(Handle, *const c_char, c_uint);
    session_get_verify_cert_status(Handle) -> c_uint;
    alert_send_appropriate(Handle, c_int) -> c_int;
    alert_get(Handle) -> c_int;
    alert_get_name(c_int) -> *const c_char;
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

/// Loads the library, unless that was done before.
///
/// # Errors
/// It is not installed, or too old.
pub fn load_gnutls() -> Result<(), String> {
    library().map(drop)
}

/// A CA, its revocation list, and this side's certificate and key.
pub struct Certificates {
    library: &'static Library,
    handle: Handle,
}

// SAFETY: the credentials do not change after `load`, and GnuTLS lets sessions in any thread share them.
unsafe impl Send for Certificates {}
// SAFETY: the same.
unsafe impl Sync for Certificates {}

impl Certificates {
    /// Reads the files, which are in PEM.
    ///
    /// # Errors
    /// GnuTLS cannot be loaded, or a file cannot be used; the message names it.
    pub fn load(files: &CertificateFiles) -> Result<Certificates, String> {
        let library = library()?;
        let mut handle = null_mut();
        // SAFETY: the function only writes the handle.
        let code = unsafe { (library.certificate_allocate_credentials)(&raw mut handle) };
        if code < 0 {
            return Err(describe(library, code));
        }
        let this = Certificates { library, handle };
        let unusable = |file: &Path, why: &str| format!("cannot use {}: {why}", file.display());
        let name = |file: &Path| {
            // GnuTLS does not report why it cannot open a file.
            std::fs::File::open(file).map_err(|error| unusable(file, &error.to_string()))?;
            CString::new(file.as_os_str().as_bytes()).map_err(|e| unusable(file, &e.to_string()))
        };
        let lists = [
            (Some(&files.ca), library.certificate_set_x509_trust_file),
            (files.revoked.as_ref(), library.certificate_set_x509_crl_file),
        ];
        for (file, add) in lists {
            let Some(file) = file else { continue };
            let path = name(file)?;
            // SAFETY: the handle is valid, and the path is a C string.
            match unsafe { add(handle, path.as_ptr(), X509_FMT_PEM) } {
                0 => return Err(unusable(file, "it has no PEM section of that kind")),
                code @ ..0 => return Err(unusable(file, &describe(library, code))),
                _ => {}
            }
        }
        let (certificate, key) = (name(&files.certificate)?, name(&files.key)?);
        let add = library.certificate_set_x509_key_file;
        // SAFETY: the same.
        match unsafe { add(handle, certificate.as_ptr(), key.as_ptr(), X509_FMT_PEM) } {
            code @ ..0 => Err(format!(
                "cannot use {} with the key {}: {}",
                files.certificate.display(),
                files.key.display(),
                describe(library, code)
            )),
            _ => Ok(this),
        }
    }
}

impl Drop for Certificates {
    fn drop(&mut self) {
        // SAFETY: the handle is owned, and every session that uses it holds a reference to `self`.
        unsafe { (self.library.certificate_free_credentials)(self.handle) };
    }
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
    secret: Secret,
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
        let transport = &*(library.transport_get_ptr)(session).cast::<Transport>();
        let Secret::Key(key) = &transport.secret else { return -1 };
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
    /// Those of a pre-shared key; null with certificates.
    credentials: Handle,
    /// Owned. It is not a `Box`, because GnuTLS holds a pointer to it, too.
    transport: *mut Transport,
    is_closed: bool,
}

// SAFETY: a GnuTLS session may move between threads, and every call on it takes `&mut self`.
unsafe impl Send for Session {}

impl Session {
    pub(super) fn new(
        role: Role,
        Gnutls { secret, priorities }: &Gnutls,
    ) -> Result<Session, String> {
        let library = library()?;
        let base = priorities.as_deref().unwrap_or(DEFAULT_PRIORITIES);
        let invalid = |why: String| format!("cannot use {PRIORITIES}={base}: {why}");
        let added = if matches!(secret, Secret::Key(_)) { PSK_PRIORITIES } else { "" };
        let priorities =
            CString::new([base, added].concat()).map_err(|e| invalid(e.to_string()))?;
        let transport =
            Transport { incoming: VecDeque::new(), outgoing: Vec::new(), secret: secret.clone() };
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
        // key is only read, and the transport, which holds the certificates, outlives the session.
        unsafe {
            let mut session = null_mut();
            let side = if role == Role::Client { CLIENT } else { SERVER };
            check((library.init)(&raw mut session, side | NONBLOCK | NO_TICKETS))?;
            this.session = session;
            match (secret, role) {
                (Secret::Key(key), Role::Client) => {
                    let size = c_uint::try_from(key.len()).map_err(|_| "the key is too long")?;
                    let datum = Datum { data: key.as_ptr().cast_mut(), size };
                    check((library.psk_allocate_client_credentials)(&raw mut this.credentials))?;
                    let set = library.psk_set_client_credentials;
                    check(set(this.credentials, IDENTITY.as_ptr(), &raw const datum, PSK_KEY_RAW))?;
                    check((library.credentials_set)(session, CRD_PSK, this.credentials))?;
                }
                (Secret::Key(_), Role::Server) => {
                    check((library.psk_allocate_server_credentials)(&raw mut this.credentials))?;
                    (library.psk_set_server_credentials_function)(this.credentials, server_key);
                    check((library.credentials_set)(session, CRD_PSK, this.credentials))?;
                }
                (Secret::Certificates(own), _) => {
                    check((library.credentials_set)(session, CRD_CERTIFICATE, own.handle))?;
                    if role == Role::Server {
                        (library.certificate_server_set_request)(session, CERT_REQUIRE);
                    }
                    // Without a name, the handshake verifies only the chain.
                    (library.session_set_verify_cert)(session, null(), 0);
                }
            }
            check((library.priority_set_direct)(session, priorities.as_ptr(), null_mut()))
                .map_err(invalid)?;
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
                code => return Err(self.fail(code)),
            }
        }
    }

    /// Describes a fatal error. A peer whose certificate is refused gets an alert.
    fn fail(&mut self, code: c_int) -> String {
        let (library, session) = (self.library, self.session);
        // SAFETY: the session is valid. An alert's name is static or null, and a printed status is an allocated C string.
        unsafe {
            if code == E_FATAL_ALERT_RECEIVED {
                let name = (library.alert_get_name)((library.alert_get)(session));
                if !name.is_null() {
                    return format!("the peer reports: {}", CStr::from_ptr(name).to_string_lossy());
                }
            }
            if code == E_CERTIFICATE_VERIFICATION_ERROR {
                let status = (library.session_get_verify_cert_status)(session);
                (library.alert_send_appropriate)(session, code);
                let mut text = Datum { data: null_mut(), size: 0 };
                let print = library.certificate_verification_status_print;
                if print(status, CRT_X509, &raw mut text, 0) >= 0 && !text.data.is_null() {
                    let why = CStr::from_ptr(text.data.cast()).to_string_lossy().into_owned();
                    (library.free)(text.data.cast());
                    return format!("the peer's certificate: {}", why.trim_end_matches([' ', '.']));
                }
            }
        }
        describe(library, code)
    }

    pub(super) fn handshake(&mut self) -> Result<Option<()>, String> {
        let library = self.library;
        // SAFETY: the session is valid.
        let step = self.drive(|session| unsafe { (library.handshake)(session) } as isize)?;
        let expected = match self.transport().secret {
            Secret::Key(_) => CRD_PSK,
            Secret::Certificates(_) => CRD_CERTIFICATE,
        };
        // SAFETY: the same.
        if step.is_some() && unsafe { (library.auth_get_type)(self.session) } != expected {
            return Err("the peer did not authenticate".into());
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
