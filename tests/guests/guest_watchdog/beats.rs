//! Where the service is heard from, on the lab's control network.

use std::fs::File;
use std::net::UdpSocket;
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::time::{Duration, Instant};

use nix::sched::{CloneFlags, setns};

use crate::hosts::Lab;

const PORT: u16 = 7799;

/// One sign of the service.
#[derive(Clone, Debug)]
pub struct Beat {
    /// The node that it runs on.
    pub node: String,
    at: Instant,
}

/// All signs so far: the first and the last of every stretch on one node.
pub struct Beats {
    address: String,
    heard: Arc<Mutex<Vec<(Beat, Beat)>>>,
}

impl Beats {
    /// Listens on this address of the lab.
    pub fn listen(lab: &Lab, host: &str) -> Result<Beats, String> {
        let network = File::open(format!("/proc/{}/ns/net", lab.holder()?));
        let network = network.map_err(|e| format!("the lab's network: {e}"))?;
        let heard = Arc::<Mutex<Vec<(Beat, Beat)>>>::default();
        let (place, all) = (format!("{host}:{PORT}"), Arc::clone(&heard));
        let (tell, told) = mpsc::channel();
        // A thread of its own is in the lab's network; the rest of the test stays outside.
        std::thread::spawn(move || {
            let socket = setns(&network, CloneFlags::CLONE_NEWNET)
                .map_err(|e| e.to_string())
                .and_then(|()| UdpSocket::bind(&place).map_err(|e| e.to_string()));
            match socket {
                Err(error) => drop(tell.send(Err(error))),
                Ok(socket) => {
                    drop(tell.send(Ok(())));
                    hear(&socket, &all);
                }
            }
        });
        told.recv().map_err(|e| e.to_string())??;
        Ok(Beats { address: format!("{host}/{PORT}"), heard })
    }

    /// Where the service is to send its signs, as the shell writes it.
    pub fn address(&self) -> String {
        self.address.clone()
    }

    fn heard(&self) -> Vec<(Beat, Beat)> {
        self.heard.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The last sign.
    pub fn last(&self) -> Option<Beat> {
        self.heard().pop().map(|(_, last)| last)
    }

    /// Fails unless the service was heard from this node from one time to the other, and from no other one.
    pub fn stays(&self, node: &str, from: Instant, to: Instant) -> Result<(), String> {
        match self.heard().pop() {
            Some((first, last)) if last.node == node && first.at <= from && last.at >= to => Ok(()),
            other => Err(format!("the service was lost or has moved: {other:?}")),
        }
    }

    /// How long after the trouble, which was made between two times, a node was heard last, and the other one first.
    /// Fails if both were heard at a time.
    pub fn change(&self, was: &str, made: [Instant; 2]) -> Result<(Duration, Duration), String> {
        let since = self.heard().into_iter().filter(|(_, last)| last.at > made[0]);
        let stretches: Vec<(Beat, Beat)> = since.collect();
        let after = |beat: &Beat| beat.at.saturating_duration_since(made[1]);
        match &stretches[..] {
            [(_, last), (first, _)] if last.node == was && first.node != was => {
                Ok((after(last), after(first)))
            }
            other => Err(format!("the service ran twice, or its end was not heard: {other:?}")),
        }
    }
}

fn hear(socket: &UdpSocket, all: &Mutex<Vec<(Beat, Beat)>>) {
    let mut name = [0; 64];
    while let Ok(length) = socket.recv(&mut name) {
        let node = String::from_utf8_lossy(&name[..length]).trim().to_owned();
        let beat = Beat { node, at: Instant::now() };
        let mut all = all.lock().unwrap_or_else(PoisonError::into_inner);
        match all.last_mut() {
            Some((_, last)) if last.node == beat.node => *last = beat,
            _ => all.push((beat.clone(), beat)),
        }
    }
}
