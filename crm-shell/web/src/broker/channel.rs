//! The connection between the server and the broker.
//!
//! The server sends a byte, and gets the descriptor of a new socket for one request, so that a slow request delays no
//! other. A message on it is a length and JSON. The broker never accepts a descriptor.

use std::io::{self, IoSlice, Read as _, Write as _};
use std::os::fd::{AsFd, AsRawFd as _};
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nix::sys::socket::{ControlMessage, MsgFlags, sendmsg};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Broker, Request, Task};
use crate::auth::Result;
use crate::{lock, sys};

/// A credential is as long as a request's headers at most, and JSON may escape each of its bytes.
pub const REQUEST_BYTES: u32 = 256 << 10;
/// Requests that the broker handles at a time. The server's own limits keep it far below that.
const REQUESTS: usize = 128;
/// How long the broker waits for the server.
const TIMEOUT: Duration = Duration::from_secs(30);

pub fn send(mut stream: &UnixStream, message: &impl Serialize) -> io::Result<()> {
    let json = serde_json::to_vec(message)?;
    let length = u32::try_from(json.len()).map_err(io::Error::other)?;
    stream.write_all(&length.to_be_bytes())?;
    stream.write_all(&json)
}

pub fn receive<T: DeserializeOwned>(mut stream: &UnixStream, limit: u32) -> io::Result<T> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let length = u32::from_be_bytes(length);
    if length > limit {
        return Err(io::Error::other("the message is too long"));
    }
    let mut json = zeroize::Zeroizing::new(vec![0; length as usize]);
    stream.read_exact(&mut json)?;
    Ok(serde_json::from_slice(&json)?)
}

pub fn send_descriptor(stream: &UnixStream, descriptor: impl AsFd) -> io::Result<()> {
    let descriptors = [descriptor.as_fd().as_raw_fd()];
    let (byte, rights) = ([IoSlice::new(&[0])], [ControlMessage::ScmRights(&descriptors)]);
    sendmsg::<()>(stream.as_raw_fd(), &byte, &rights, MsgFlags::MSG_NOSIGNAL, None)?;
    Ok(())
}

/// The server's end.
#[derive(Clone)]
pub struct Channel(Arc<Mutex<UnixStream>>);

impl Channel {
    pub fn new(stream: UnixStream) -> Channel {
        Channel(Arc::new(stream.into()))
    }

    /// Ends the start of the server. It must come before any request.
    pub fn report_ready(&self) -> io::Result<()> {
        lock(&self.0).write_all(&[0])
    }

    /// Sends a request, and returns the socket on which it is answered.
    pub(super) fn open(&self, request: &Request) -> io::Result<UnixStream> {
        let stream = {
            let mut channel = lock(&self.0);
            channel.write_all(&[0])?;
            UnixStream::from(sys::receive_descriptor(&channel)?)
        };
        send(&stream, request)?;
        Ok(stream)
    }
}

/// The broker's end. It answers each request in a thread, and returns when the server has gone.
pub fn serve(broker: Broker, mut channel: UnixStream) -> io::Result<()> {
    let broker = Arc::new(broker);
    while channel.read_exact(&mut [0]).is_ok() {
        let (own, other) = UnixStream::pair()?;
        send_descriptor(&channel, other)?;
        // A request that gets no thread, or is malformed, ends without an answer.
        if Arc::strong_count(&broker) <= REQUESTS {
            let broker = broker.clone();
            let _ = std::thread::Builder::new().spawn(move || converse(&broker, &own));
        }
    }
    Ok(())
}

fn converse(broker: &Broker, stream: &UnixStream) -> io::Result<()> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    let done: Result<()> = Ok(());
    match receive(stream, REQUEST_BYTES)? {
        Request::Follow => {
            broker.follow(&mut || send(stream, &done).is_ok());
            Ok(())
        }
        Request::For(credential, Task::Connect) => match broker.connect(&credential) {
            Ok(connection) => {
                send(stream, &done).and_then(|()| send_descriptor(stream, connection))
            }
            Err(refusal) => send(stream, &Err::<(), _>(refusal)),
        },
        request => send(stream, &broker.answer(request)),
    }
}
