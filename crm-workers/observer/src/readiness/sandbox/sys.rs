//! The one place of this crate where the compiler cannot check the contract.
#![allow(unsafe_code)]

use std::io;
use std::mem::offset_of;

use nix::libc::{self, c_ulong, seccomp_data, sock_filter, sock_fprog};

/// Makes `bind` fail with `EADDRINUSE` for the calling thread and for what it starts, as if the service ran already.
/// Netlink sockets, which the resolver needs, are exempt. This prevents accidents, and is no security boundary.
pub fn refuse_ports() -> io::Result<()> {
    let instruction =
        |code: u32, k: u32, jt: u8, jf: u8| sock_filter { code: code as u16, jt, jf, k };
    let load = |offset: usize| {
        instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset as u32, 0, 0)
    };
    let skip = |value, if_equal, otherwise| {
        instruction(libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K, value, if_equal, otherwise)
    };
    let answer = |action| instruction(libc::BPF_RET | libc::BPF_K, action, 0, 0);

    // A filter cannot read the address. Its length, the lower half of the third argument, shows its family.
    let lower_half = if cfg!(target_endian = "big") { 4 } else { 0 };
    let length = offset_of!(seccomp_data, args) + 2 * size_of::<u64>() + lower_half;
    let mut filter = [
        load(offset_of!(seccomp_data, nr)),
        skip(libc::SYS_bind as u32, 0, 3),
        load(length),
        skip(size_of::<libc::sockaddr_nl>() as u32, 1, 0),
        answer(libc::SECCOMP_RET_ERRNO | libc::EADDRINUSE as u32),
        answer(libc::SECCOMP_RET_ALLOW),
    ];
    let program = sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };

    // SAFETY: `program` and the array that it points to outlive the call, which only copies them.
    let status = unsafe {
        libc::prctl(
            libc::PR_SET_SECCOMP,
            c_ulong::from(libc::SECCOMP_MODE_FILTER),
            &raw const program,
        )
    };
    if status == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
