#![no_main]

//! The input is a series of requests. Each starts with a byte that selects one of ten clients, two for each service,
//! and two bytes of length.

use bytes::Bytes;
use crm_corosync_api::Cluster;
use crm_corosync_api::service::{Client, ClientId, Output, Service};
use crm_corosync_api::wire::{Api, handshake};
use crm_messaging::config::ClusterConf;
use crm_messaging::group::{NodeId, RingId, View};

const CONF: &str = "nodelist {\nnode {\nnodeid: 1\nname: n1\nring0_addr: 10.0.0.1\n}\n}\n";
const LOCAL: NodeId = NodeId(1);
const MAX_MESSAGE: usize = 16 << 10;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let _ = data.first_chunk().and_then(handshake::parse);
    let mut service = Service::new(Cluster::new(&ClusterConf::parse("f", CONF).unwrap(), LOCAL, &[]));
    service.on_view(&View {
        ring: RingId { seq: 1, representative: LOCAL },
        members: [LOCAL].into(),
        joined: [LOCAL].into(),
        departed: Vec::new(),
        quorate: true,
        votes: 1,
        expected_votes: 1,
    });
    for (id, api) in (0_u32..10).zip(Api::ALL.into_iter().cycle()) {
        service.connect(ClientId(id.into()), Client { api, pid: id + 1, max_message: MAX_MESSAGE });
    }
    let mut rest = data;
    while let [client, low, high, tail @ ..] = rest {
        let length = usize::from(u16::from_le_bytes([*low, *high])).min(tail.len());
        service.on_request(ClientId(u64::from(client % 10)), &Bytes::copy_from_slice(&tail[..length]));
        rest = &tail[length..];
        for message in service.take_messages() {
            service.on_message(LOCAL, &message);
        }
        for output in service.take_outputs() {
            match output {
                Output::Reply(_, packet) | Output::Event(_, packet) => assert!(packet.size() <= MAX_MESSAGE),
                Output::Close(id, _) => service.disconnect(id),
                Output::Notice(_) => {}
            }
        }
    }
});
