//! Our nodes: the ring's engine with a client that does what `cpg.c` does.

use std::io::BufRead as _;
use std::time::{Duration, Instant};

use bytes::Bytes;
use crm_bench::peers::{Host, Lab};
use crm_messaging::config::AuthKey;
use crm_messaging::engine::{self, EngineConfig, Events, Handle, Peer};
use crm_messaging::group::{Event, NodeId, SendError};
use crm_messaging::quorum::{NodeList, QuorumConfig};
use crm_messaging::totem::Timing;
use tokio::sync::mpsc;

use super::node::{NODES, Node};

pub fn start(lab: &Lab) -> Vec<Node> {
    let program = std::env::current_exe().unwrap();
    let start = |(index, host): (usize, &Host)| {
        let mut command = host.command("exec \"$@\"");
        command.arg(&program).args(["node", &(index + 1).to_string()]);
        Node::start(host, command.args(lab.hosts.iter().map(|host| &host.address)))
    };
    lab.hosts.iter().enumerate().map(start).collect()
}

fn config(id: u32, addresses: &[String]) -> EngineConfig {
    let peer = |id: usize| Peer {
        id: NodeId(id as u32),
        name: format!("n{id}"),
        votes: 1,
        addresses: vec![format!("{}:5405", addresses[id - 1]).parse().unwrap()],
    };
    EngineConfig {
        local: NodeId(id),
        nodes: (1..=NODES).map(peer).collect(),
        cluster_name: "bench".to_owned(),
        key: AuthKey::new(vec![7; 32]).unwrap(),
        list: NodeList {
            votes: (1..=NODES as u32).map(|id| (NodeId(id), 1)).collect(),
            config: QuorumConfig { expected_votes: NODES as u32, ..Default::default() },
            ..NodeList::default()
        },
        every_link: false,
        isolates_without_carrier: false,
        multicast: [].into(),
        last_ring: 0,
        timing: Timing::default(),
        mtu: 1500,
        state_dir: "/var/lib/crm".into(),
        realtime: true,
    }
}

struct Client {
    me: NodeId,
    handle: Handle,
    events: Events,
    own: u64,
    all: u64,
    members: usize,
}

/// A node: its number, and the addresses of all nodes.
pub fn run(words: &[String]) {
    let id = words[0].parse().unwrap();
    println!("{}", std::process::id());
    let (handle, events) = engine::start(config(id, &words[1..])).unwrap();
    let mut client = Client { me: NodeId(id), handle, events, own: 0, all: 0, members: 0 };
    while client.members < NODES {
        client.take();
    }
    println!("ready");
    let (sender, mut commands) = mpsc::unbounded_channel();
    std::thread::spawn(move || {
        std::io::stdin().lock().lines().map_while(Result::ok).all(|line| sender.send(line).is_ok())
    });
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    loop {
        let command = runtime.block_on(async {
            loop {
                tokio::select! {
                    command = commands.recv() => return command,
                    event = client.events.recv() => client.note(event),
                }
            }
        });
        let Some(command) = command else { return };
        client.obey(&command);
    }
}

impl Client {
    fn note(&mut self, event: Option<Event>) {
        match event.expect("the ring goes on") {
            Event::Message { from, .. } => {
                self.all += 1;
                self.own += u64::from(from == self.me);
            }
            Event::View(view) => self.members = view.members.len(),
            Event::Failed(why) => panic!("{why}"),
            _ => {}
        }
    }

    fn take(&mut self) {
        let event = self.events.blocking_recv();
        self.note(event);
    }

    /// Takes what is there.
    fn drain(&mut self) {
        while let Some(event) = self.events.try_recv() {
            self.note(Some(event));
        }
    }

    /// `false`: the queue is full.
    fn sent(&self, data: &Bytes) -> bool {
        match self.handle.multicast(data.clone()) {
            Ok(()) => true,
            Err(SendError::Full) => false,
            Err(error) => panic!("{error}"),
        }
    }

    fn obey(&mut self, command: &str) {
        let words: Vec<&str> = command.split(' ').collect();
        let number = |place: usize| words.get(place).map_or(0.0, |word| word.parse().unwrap());
        let data = Bytes::from(vec![7; number(1) as usize]);
        match words[0] {
            "latency" => self.latency(&data, number(2) as usize),
            "flood" => self.flood(&data, number(2)),
            "steady" => self.steady(&data, number(2), number(3)),
            _ => println!("{}", std::mem::take(&mut self.all)),
        }
    }

    fn latency(&mut self, data: &Bytes, count: usize) {
        let mut times: Vec<f64> = (0..count)
            .map(|_| {
                let (before, begun) = (self.own, Instant::now());
                while !self.sent(data) {
                    self.take();
                }
                while self.own == before {
                    self.take();
                }
                begun.elapsed().as_secs_f64() * 1e6
            })
            .collect();
        times.sort_by(f64::total_cmp);
        println!("{:.1} {:.1}", times[count / 2], times[count * 99 / 100]);
    }

    fn flood(&mut self, data: &Bytes, seconds: f64) {
        let (before, begun, mut count) = (self.own, Instant::now(), 0);
        while begun.elapsed().as_secs_f64() < seconds {
            if self.sent(data) {
                count += 1;
                self.drain();
            } else {
                self.take();
            }
        }
        println!("{:.1}", (self.own - before) as f64 / begun.elapsed().as_secs_f64());
        while self.own - before < count {
            self.take();
        }
    }

    fn steady(&mut self, data: &Bytes, rate: f64, seconds: f64) {
        let (begun, mut count) = (Instant::now(), 0.0);
        while begun.elapsed().as_secs_f64() < seconds {
            if count < begun.elapsed().as_secs_f64() * rate && self.sent(data) {
                count += 1.0;
            } else {
                std::thread::sleep(Duration::from_millis(1));
            }
            self.drain();
        }
        println!("done");
    }
}
