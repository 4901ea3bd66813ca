//! The exchange on the socket with which a libqb connection begins.

use std::ops::RangeInclusive;

use nix::errno::Errno;

use super::{Builder, count};

/// The size of the client's request.
pub const REQUEST_SIZE: usize = 24;
/// The buffer sizes that a client may ask for. Corosync's libraries use 1 MiB, or 64 KiB in small builds.
const MESSAGE_SIZES: RangeInclusive<usize> = 16 << 10..=1 << 20;
/// The room for a path, including its terminator.
pub const PATH_SIZE: usize = 4096;
const AUTHENTICATE: u32 = u32::MAX;
const SHARED_MEMORY: u32 = 1;
const PATHS_AT: usize = 40;

/// The size of the largest message that the client wants to exchange, if the request is valid.
pub fn parse(request: &[u8; REQUEST_SIZE]) -> Option<usize> {
    let field = |at: usize| u32::from_ne_bytes([0, 1, 2, 3].map(|i| request[at + i]));
    let size = usize::try_from(field(16)).ok()?;
    (field(0) == AUTHENTICATE && MESSAGE_SIZES.contains(&size)).then_some(size)
}

/// The reply that accepts a client. `paths` are the stems of the request, response and event buffers, each shorter
/// than [`PATH_SIZE`].
pub fn accept(max_message: usize, paths: [&[u8]; 3]) -> Vec<u8> {
    let reply = Builder::new(AUTHENTICATE).u32(24, SHARED_MEMORY).u32(28, count(max_message));
    let reply = paths
        .iter()
        .enumerate()
        .fold(reply, |reply, (i, path)| reply.bytes(PATHS_AT + i * PATH_SIZE, path));
    finish(reply, 0)
}

/// The reply that refuses a client.
pub fn refuse(error: Errno) -> Vec<u8> {
    finish(Builder::new(AUTHENTICATE), -(error as i32))
}

/// Unlike in other replies, the status is 0 or a negated `errno`.
fn finish(reply: Builder, status: i32) -> Vec<u8> {
    let mut bytes = reply.pad(PATHS_AT + 3 * PATH_SIZE).build().head.to_vec();
    bytes[16..20].copy_from_slice(&status.to_ne_bytes());
    bytes
}
