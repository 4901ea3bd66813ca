use std::fs::File;
use std::io::{Read as _, Write as _};
use std::os::unix::fs::FileExt as _;
use std::os::unix::net::UnixStream;

use crm_messaging::group::NodeId;
use tempfile::TempDir;

use super::*;
use crate::service::tests::{cluster, join, mcast, nodes, view};

struct Fixture {
    server: Server,
    directory: TempDir,
}

/// A client that writes requests by hand, and never reads.
struct RawClient {
    socket: UnixStream,
    header: File,
    data: File,
    position: u64,
}

impl Fixture {
    fn new() -> Fixture {
        let directory = tempfile::tempdir().unwrap();
        let mut service = Service::new(cluster(1, 1, ""));
        service.on_view(&view(1, &nodes(&[]), &nodes(&[1])));
        let sockets = Sockets::Files(directory.path().into());
        Fixture {
            server: Server::bind(service, &sockets, &directory.path().join("buffers")).unwrap(),
            directory,
        }
    }

    /// Polls, and orders messages, until nothing more happens.
    fn settle(&mut self) {
        loop {
            let is_busy = self.server.poll() == Some(Duration::ZERO);
            let messages = self.server.service().take_messages();
            messages
                .iter()
                .for_each(|message| self.server.service().on_message(NodeId(1), message));
            if !is_busy && messages.is_empty() {
                return;
            }
        }
    }

    fn handshake(&mut self, max_message: u32) -> (UnixStream, Vec<u8>) {
        let mut socket = UnixStream::connect(self.directory.path().join("cpg")).unwrap();
        socket
            .write_all([u32::MAX, 0, 24, 0, max_message, 0].map(u32::to_ne_bytes).as_flattened())
            .unwrap();
        self.settle();
        let mut reply = vec![0; 12_328];
        socket.read_exact(&mut reply).unwrap();
        (socket, reply)
    }

    fn connect(&mut self) -> RawClient {
        let (socket, reply) = self.handshake(1 << 20);
        let stem = std::ffi::CStr::from_bytes_until_nul(&reply[40..]).unwrap().to_str().unwrap();
        let open = |suffix| {
            File::options().read(true).write(true).open(format!("{stem}-{suffix}")).unwrap()
        };
        RawClient { socket, header: open("header"), data: open("data"), position: 0 }
    }
}

impl RawClient {
    fn send_chunk(&mut self, size: u32, content: &[u8]) {
        let chunk = [&size.to_ne_bytes()[..], &[0xA1; 4], content].concat();
        self.data.write_all_at(&chunk, self.position).unwrap();
        self.position += chunk.len().next_multiple_of(4) as u64;
        let mut semaphore = [0; 8];
        self.header.read_exact_at(&mut semaphore, 8208).unwrap();
        self.header.write_all_at(&(u64::from_ne_bytes(semaphore) + 1).to_ne_bytes(), 8208).unwrap();
        self.socket.write_all(&[1]).unwrap();
    }

    fn send(&mut self, request: &[u8]) {
        self.send_chunk(u32::try_from(request.len()).unwrap(), request);
    }
}

#[test]
fn an_oversized_buffer_is_refused_and_silent_connections_keep_nobody_out() {
    let mut fixture = Fixture::new();
    let mut silent = Vec::new();
    for _ in 0..100 {
        silent.push(UnixStream::connect(fixture.directory.path().join("cpg")).unwrap());
        fixture.settle();
    }
    assert_eq!(fixture.handshake(2 << 20).1[16..20], (-(Errno::EINVAL as i32)).to_ne_bytes());
    assert_eq!(fixture.handshake(1 << 20).1[16..20], [0; 4]);
}

#[test]
fn a_client_that_corrupts_its_buffer_is_disconnected_and_leaves_its_group() {
    let mut fixture = Fixture::new();
    let mut client = fixture.connect();
    client.send(&join());
    fixture.settle();
    assert_eq!(fixture.server.service().members().len(), 1);
    assert!(client.data.set_len(0).is_err());
    client.send_chunk(u32::MAX, &[]);
    fixture.settle();
    assert!(fixture.server.connections.is_empty() && fixture.server.service().members().is_empty());
    assert_eq!(std::fs::read_dir(&fixture.server.directory).unwrap().count(), 0);
}

#[test]
fn a_client_that_never_reads_is_disconnected_at_the_limit() {
    let mut fixture = Fixture::new();
    let mut client = fixture.connect();
    client.send(&join());
    client.send(&mcast(&vec![0; 1_000_000]));
    fixture.server.poll();
    let messages = fixture.server.service().take_messages();
    let mut deliver = |message| {
        fixture.server.service().on_message(NodeId(1), message);
        fixture.server.poll();
        !fixture.server.connections.is_empty()
    };
    assert!(deliver(&messages[0]));
    let survived = (0..100).take_while(|_| deliver(&messages[1])).count();
    assert_eq!(survived, MAX_BACKLOG / 1_000_000 + 1, "the backlog, and one in the buffer");
}
