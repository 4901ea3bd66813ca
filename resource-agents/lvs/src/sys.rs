//! The calls of the C library that need `unsafe`.
#![allow(unsafe_code)]

use std::ffi::{CStr, CString, OsStr, c_char, c_int};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;

use nix::libc;

/// Makes `glob` fail for a directory that exists but cannot be read.
extern "C" fn is_fatal(_: *const c_char, errno: c_int) -> c_int {
    c_int::from(!matches!(errno, libc::ENOENT | libc::ENOTDIR))
}

/// The paths that glob(3) finds, sorted. File names need not be UTF-8.
pub fn glob(pattern: &[u8]) -> io::Result<Vec<PathBuf>> {
    let pattern = CString::new(pattern)?;
    // SAFETY: zeroes are a valid `glob_t`, and the pattern ends with NUL. After a success, `gl_pathv` holds
    // `gl_pathc` C strings, which are copied before the one `globfree`.
    let (code, paths) = unsafe {
        let mut found: libc::glob_t = std::mem::zeroed();
        let code = libc::glob(pattern.as_ptr(), 0, Some(is_fatal), &raw mut found);
        let count = if code == 0 { found.gl_pathc } else { 0 };
        let names = (0..count).map(|at| CStr::from_ptr(*found.gl_pathv.add(at)).to_bytes());
        let paths: Vec<PathBuf> = names.map(|name| OsStr::from_bytes(name).into()).collect();
        libc::globfree(&raw mut found);
        (code, paths)
    };
    match code {
        0 | libc::GLOB_NOMATCH => Ok(paths),
        libc::GLOB_ABORTED => Err(io::Error::other("a directory cannot be read")),
        _ => Err(io::ErrorKind::OutOfMemory.into()),
    }
}
