//! All unsafe code of this crate: PAM, loaded at run time; the shadow file; descriptors that pass between processes;
//! and a connection under another user's identity.

#![allow(unsafe_code)]

use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, TcpListener};
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd, RawFd};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicBool, Ordering};

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, FdFlag, OFlag, fcntl};
use nix::libc;
use nix::sys::socket::{ControlMessageOwned, MsgFlags, recvmsg};
use nix::sys::stat::Mode;
use nix::unistd::Uid;
use zeroize::Zeroizing;

const SERVICE: &CStr = c"crm-web";
const PAM_SUCCESS: c_int = 0;
const PAM_NEW_AUTHTOK_REQD: c_int = 12;
const PAM_RHOST: c_int = 4;
const PAM_CONV_ERR: c_int = 19;
const PAM_PROMPT_ECHO_OFF: c_int = 1;
const PAM_DISALLOW_NULL_AUTHTOK: c_int = 1;

#[repr(C)]
struct PamMessage {
    style: c_int,
    text: *const c_char,
}

#[repr(C)]
struct PamResponse {
    text: *mut c_char,
    code: c_int,
}

#[repr(C)]
struct PamConversation {
    callback: unsafe extern "C" fn(
        c_int,
        *const *const PamMessage,
        *mut *mut PamResponse,
        *mut c_void,
    ) -> c_int,
    password: *mut c_void,
}

type Start = unsafe extern "C" fn(
    *const c_char,
    *const c_char,
    *const PamConversation,
    *mut *mut c_void,
) -> c_int;
type SetItem = unsafe extern "C" fn(*mut c_void, c_int, *const c_void) -> c_int;
type Step = unsafe extern "C" fn(*mut c_void, c_int) -> c_int;

/// Answers every hidden prompt with the password.
unsafe extern "C" fn converse(
    count: c_int,
    messages: *const *const PamMessage,
    responses: *mut *mut PamResponse,
    password: *mut c_void,
) -> c_int {
    let Ok(count @ 1..) = usize::try_from(count) else { return PAM_CONV_ERR };
    // SAFETY: Linux-PAM passes `count` valid messages and a place for the responses, which it frees with `free`.
    // `password` is the NUL-terminated string that `pam` keeps alive.
    unsafe {
        let answers = libc::calloc(count, size_of::<PamResponse>()).cast::<PamResponse>();
        if answers.is_null() {
            return PAM_CONV_ERR;
        }
        for at in 0..count {
            if (**messages.add(at)).style == PAM_PROMPT_ECHO_OFF {
                (*answers.add(at)).text = libc::strdup(password.cast());
            }
        }
        *responses = answers;
    }
    PAM_SUCCESS
}

/// A function of libpam. The library is never unloaded.
fn pam_function(name: &CStr) -> Result<*mut c_void, String> {
    // SAFETY: both names are NUL-terminated, and the handle is checked before it is used.
    let function = unsafe {
        let library = libc::dlopen(c"libpam.so.0".as_ptr(), libc::RTLD_NOW | libc::RTLD_GLOBAL);
        if library.is_null() { library } else { libc::dlsym(library, name.as_ptr()) }
    };
    if function.is_null() { Err("libpam.so.0 cannot be loaded".into()) } else { Ok(function) }
}

/// Runs the PAM service `crm-web` for a client at `address`, and returns its status. Without a password, only the
/// account is checked.
fn pam(user: &str, password: Option<&str>, address: IpAddr) -> Result<c_int, String> {
    let user = CString::new(user).map_err(|_| "the user name contains a NUL")?;
    let host = CString::new(address.to_string()).map_err(|error| error.to_string())?;
    if password.is_some_and(|password| password.contains('\0')) {
        return Err("the password contains a NUL".into());
    }
    let mut answer = Zeroizing::new([password.unwrap_or_default().as_bytes(), b"\0"].concat());
    let conversation = PamConversation { callback: converse, password: answer.as_mut_ptr().cast() };
    let flags = if password.is_some() { PAM_DISALLOW_NULL_AUTHTOK } else { 0 };
    let mut handle = null_mut();
    // SAFETY: the functions have these signatures in <security/pam_appl.h>. All pointers outlive `pam_end`, and the
    // handle is used only between a successful `pam_start` and `pam_end`.
    unsafe {
        let start = std::mem::transmute::<*mut c_void, Start>(pam_function(c"pam_start")?);
        let set_item = std::mem::transmute::<*mut c_void, SetItem>(pam_function(c"pam_set_item")?);
        let step = |name| pam_function(name).map(|f| std::mem::transmute::<*mut c_void, Step>(f));
        let (authenticate, account, end) =
            (step(c"pam_authenticate")?, step(c"pam_acct_mgmt")?, step(c"pam_end")?);
        let mut status = start(SERVICE.as_ptr(), user.as_ptr(), &conversation, &mut handle);
        if status == PAM_SUCCESS {
            status = set_item(handle, PAM_RHOST, host.as_ptr().cast());
            if status == PAM_SUCCESS && password.is_some() {
                status = authenticate(handle, flags);
            }
            if status == PAM_SUCCESS {
                status = account(handle, flags);
            }
            end(handle, status);
        }
        Ok(status)
    }
}

/// For the log, what a status of <security/_pam_types.h> means.
fn refusal(status: c_int) -> String {
    let meaning = match status {
        6 => "permission denied",
        7 => "authentication failed, or the account has expired",
        10 => "unknown user",
        PAM_NEW_AUTHTOK_REQD => "the password must be changed",
        13 => "the account has expired",
        _ => "see the log of PAM",
    };
    format!("PAM returned status {status}: {meaning}")
}

/// Authenticates a user with PAM, and checks that the account may be used from this address.
pub fn check_password(user: &str, password: &str, address: IpAddr) -> Result<(), String> {
    match pam(user, Some(password), address)? {
        PAM_SUCCESS => Ok(()),
        status => Err(refusal(status)),
    }
}

/// Checks with PAM that the account may be used from this address. A password that is due for a change does not
/// close an account.
pub fn check_account(user: &str, address: IpAddr) -> Result<(), String> {
    match pam(user, None, address)? {
        PAM_SUCCESS | PAM_NEW_AUTHTOK_REQD => Ok(()),
        status => Err(refusal(status)),
    }
}

/// Whether PAM is installed and has the service `crm-web`.
pub fn has_pam_service() -> bool {
    ["/etc/pam.d/crm-web", "/usr/lib/pam.d/crm-web"].iter().any(|file| Path::new(file).exists())
        && pam_function(c"pam_start").is_ok()
}

/// When the shadow file lets an account expire, in seconds of the epoch.
pub fn account_expiry(user: &str) -> Option<i64> {
    let user = CString::new(user).ok()?;
    let mut strings = Zeroizing::new(vec![0u8; 16 << 10]);
    let mut found = null_mut();
    // SAFETY: all zeros are a valid `spwd`, the buffer has the stated length, and no string of the entry is read.
    let day = unsafe {
        let mut entry: libc::spwd = std::mem::zeroed();
        let (buffer, length) = (strings.as_mut_ptr().cast(), strings.len());
        libc::getspnam_r(user.as_ptr(), &mut entry, buffer, length, &mut found);
        entry.sp_expire
    };
    let day = u32::try_from(day).ok().filter(|_| !found.is_null())?;
    Some(i64::from(day) * 24 * 3600)
}

/// Connects to a Unix socket as root, in such a way that the kernel reports `uid` as the peer.
pub fn connect_as(uid: Uid, socket: &Path) -> io::Result<UnixStream> {
    #[cfg(not(any(target_arch = "x86", target_arch = "arm")))]
    use libc::SYS_setresuid as SETRESUID;
    #[cfg(any(target_arch = "x86", target_arch = "arm"))]
    use libc::SYS_setresuid32 as SETRESUID;
    const UNCHANGED: libc::uid_t = libc::uid_t::MAX;

    if uid.as_raw() == UNCHANGED {
        return Err(Errno::EINVAL.into());
    }
    // The path may lead through directories that only root can follow.
    let file = nix::fcntl::open(socket, OFlag::O_PATH | OFlag::O_CLOEXEC, Mode::empty())?;
    let connect = || {
        // SAFETY: the call takes only numbers. Unlike libc's wrapper it changes only this thread, which then ends.
        Errno::result(unsafe { libc::syscall(SETRESUID, UNCHANGED, uid.as_raw(), UNCHANGED) })?;
        // The thread lacks the user's groups, on which the socket's mode relies.
        nix::unistd::setfsuid(Uid::from_raw(0));
        UnixStream::connect(format!("/proc/self/fd/{}", file.as_raw_fd()))
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, connect)?;
        thread.join().map_err(|_| io::Error::other("the connecting thread has panicked"))?
    })
}

/// Receives one byte with the descriptor that is attached to it.
pub fn receive_descriptor(stream: &UnixStream) -> io::Result<OwnedFd> {
    let (mut byte, mut space) = ([0], nix::cmsg_space!(RawFd));
    let mut buffers = [IoSliceMut::new(&mut byte)];
    let flags = MsgFlags::MSG_CMSG_CLOEXEC;
    let received = loop {
        match recvmsg::<()>(stream.as_raw_fd(), &mut buffers, Some(&mut space), flags) {
            Err(Errno::EINTR) => {}
            message => break message?.cmsgs()?.next(),
        }
    };
    let Some(ControlMessageOwned::ScmRights(descriptors)) = received else {
        return Err(io::ErrorKind::UnexpectedEof.into());
    };
    // SAFETY: the kernel has just created these descriptors for this process, so nothing else owns them.
    let owned = descriptors.into_iter().map(|fd| unsafe { OwnedFd::from_raw_fd(fd) });
    Vec::from_iter(owned).pop().ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
}

/// Opens a loopback port that a re-execution of this program inherits; there, the same call returns that listener.
/// It fails if it has been called before, or if the process has started a thread.
pub fn inheritable_listener(port: u16) -> io::Result<TcpListener> {
    const VARIABLE: &str = "CRM_DEMO_LISTENER";
    static WAS_CALLED: AtomicBool = AtomicBool::new(false);
    if WAS_CALLED.swap(true, Ordering::Relaxed) {
        return Err(io::Error::other("the listener has been opened already"));
    }

    if let Some(fd) = std::env::var(VARIABLE).ok().and_then(|fd| fd.parse::<c_int>().ok()) {
        return inherited_listener(fd);
    }

    if std::fs::read_dir("/proc/self/task")?.count() != 1 {
        return Err(io::Error::other("the listener must be opened before a thread is started"));
    }
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
    fcntl(&listener, FcntlArg::F_SETFD(FdFlag::empty()))?;
    // SAFETY: this is the only thread, and it has started no other since it counted them.
    unsafe { std::env::set_var(VARIABLE, listener.as_raw_fd().to_string()) };
    Ok(listener)
}

/// Takes over a descriptor that the parent has left open. Those that this process opens itself are closed on `exec`.
fn inherited_listener(fd: c_int) -> io::Result<TcpListener> {
    // SAFETY: the call only reads the flags, and fails for a number that is no open descriptor.
    let flags = Errno::result(unsafe { libc::fcntl(fd, libc::F_GETFD) })?;
    if fd <= libc::STDERR_FILENO || flags & libc::FD_CLOEXEC != 0 {
        return Err(io::Error::other(format!("descriptor {fd} is not an inherited listener")));
    }

    // SAFETY: the descriptor is open, is no standard stream, and was inherited, so nothing in this process owns it.
    let listener = unsafe { TcpListener::from_raw_fd(fd) };
    fcntl(&listener, FcntlArg::F_SETFD(FdFlag::FD_CLOEXEC))?;
    Ok(listener)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_descriptor_that_this_process_owns_is_not_taken_over() {
        let own = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();

        for fd in [own.as_raw_fd(), libc::STDOUT_FILENO, -1] {
            assert!(inherited_listener(fd).is_err(), "{fd}");
        }
        assert!(own.local_addr().is_ok());
    }
}
