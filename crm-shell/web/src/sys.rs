//! All unsafe code of this crate: PAM, loaded at run time, and a listener that survives `exec`.

#![allow(unsafe_code)]

use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::os::fd::{AsRawFd as _, FromRawFd as _};
use std::ptr::null_mut;

use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use nix::libc;
use zeroize::Zeroizing;

const SERVICE: &CStr = c"crm-web";
const PAM_SUCCESS: c_int = 0;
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
    // `password` is the NUL-terminated string that `check_password` keeps alive.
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

/// Authenticates a user with the PAM service `crm-web`, and checks that the account is valid.
pub fn check_password(user: &str, password: &str) -> Result<(), String> {
    let user = CString::new(user).map_err(|_| "the user name contains a NUL")?;
    if password.contains('\0') {
        return Err("the password contains a NUL".into());
    }
    let mut password = Zeroizing::new([password.as_bytes(), b"\0"].concat());
    let conversation =
        PamConversation { callback: converse, password: password.as_mut_ptr().cast() };
    let mut handle = null_mut();
    // SAFETY: the functions have these signatures in <security/pam_appl.h>. All pointers outlive `pam_end`, and the
    // handle is used only between a successful `pam_start` and `pam_end`.
    let status = unsafe {
        let start = std::mem::transmute::<*mut c_void, Start>(pam_function(c"pam_start")?);
        let step = |name| pam_function(name).map(|f| std::mem::transmute::<*mut c_void, Step>(f));
        let (authenticate, account, end) =
            (step(c"pam_authenticate")?, step(c"pam_acct_mgmt")?, step(c"pam_end")?);
        let mut status = start(SERVICE.as_ptr(), user.as_ptr(), &conversation, &mut handle);
        if status == PAM_SUCCESS {
            status = authenticate(handle, PAM_DISALLOW_NULL_AUTHTOK);
            if status == PAM_SUCCESS {
                status = account(handle, PAM_DISALLOW_NULL_AUTHTOK);
            }
            end(handle, status);
        }
        status
    };
    if status == PAM_SUCCESS { Ok(()) } else { Err(format!("PAM returned status {status}")) }
}

/// Opens a loopback port that a re-execution of this program inherits; there, the same call returns that listener.
/// It must be called once, before any thread is started.
pub fn inheritable_listener(port: u16) -> io::Result<TcpListener> {
    const VARIABLE: &str = "CRM_DEMO_LISTENER";
    let inherited = std::env::var(VARIABLE).ok().and_then(|fd| fd.parse::<c_int>().ok());
    if let Some(fd) = inherited.filter(|fd| *fd > 2) {
        // SAFETY: the parent left this descriptor open for us, and nothing else in this process owns it.
        let listener = unsafe { TcpListener::from_raw_fd(fd) };
        fcntl(&listener, FcntlArg::F_SETFD(FdFlag::FD_CLOEXEC))?;
        return Ok(listener);
    }
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
    fcntl(&listener, FcntlArg::F_SETFD(FdFlag::empty()))?;
    // SAFETY: the process has only one thread.
    unsafe { std::env::set_var(VARIABLE, listener.as_raw_fd().to_string()) };
    Ok(listener)
}
