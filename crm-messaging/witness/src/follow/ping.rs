//! Addresses that answer a node that is connected with the world.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, Hasher as _};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use crm_messaging::config::PingDevice;
use crm_messaging::engine::Handle;
use crm_messaging::quorum::Claim;
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::UdpSocket;
use tokio::time::{MissedTickBehavior, interval};

use super::{Follower, begin};

/// Begins the answers of IPv4 and IPv6.
const ANSWERS: [u8; 2] = [0, 129];
/// And the questions.
const QUESTIONS: [u8; 2] = [8, 128];
const HEADER: usize = 8;

/// Sends questions and hears answers of one version of IP.
struct Pinger {
    socket: UdpSocket,
    v4: bool,
    /// By which own questions are known.
    token: [u8; 16],
    number: u16,
}

impl Pinger {
    /// An unprivileged socket where the system allows it, else a raw one.
    fn open(v4: bool) -> io::Result<Pinger> {
        let (domain, protocol) =
            if v4 { (Domain::IPV4, Protocol::ICMPV4) } else { (Domain::IPV6, Protocol::ICMPV6) };
        let open = |kind| Socket::new(domain, kind, Some(protocol));
        let socket = open(Type::DGRAM).or_else(|_| open(Type::RAW))?;
        socket.set_nonblocking(true)?;
        let mut token = [0; 16];
        // The keys of hashes are random.
        let random = std::hash::RandomState::new().build_hasher().finish();
        token[..8].copy_from_slice(&random.to_le_bytes());
        token[8..].copy_from_slice(b"crm ping");
        Ok(Pinger { socket: UdpSocket::from_std(socket.into())?, v4, token, number: 0 })
    }

    async fn ask(&mut self, address: IpAddr) {
        self.number = self.number.wrapping_add(1);
        let kind = QUESTIONS[usize::from(!self.v4)];
        let mut packet = vec![kind, 0, 0, 0, self.token[0], self.token[1]];
        packet.extend(self.number.to_be_bytes());
        packet.extend(self.token);
        let sum = checksum(&packet).to_be_bytes();
        packet[2..4].copy_from_slice(&sum);
        // What is not sent is not answered.
        let _ = self.socket.send_to(&packet, SocketAddr::new(address, 0)).await;
    }

    /// The next address that has answered.
    async fn hear(&self) -> IpAddr {
        let mut packet = [0; 256];
        loop {
            match self.socket.recv_from(&mut packet).await {
                Ok((length, from)) if self.is_answer(&packet[..length]) => return from.ip(),
                Ok(_) => {}
                // The host of an address may refuse: that is told as an error.
                Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
            }
        }
    }

    fn is_answer(&self, packet: &[u8]) -> bool {
        // A raw socket of IPv4 shows the header of IP, too.
        let header = match packet.first() {
            Some(first) if self.v4 && first >> 4 == 4 => usize::from(first & 15) * 4,
            _ => 0,
        };
        let Some(answer) = packet.get(header..) else { return false };
        answer.first() == Some(&ANSWERS[usize::from(!self.v4)])
            && answer.get(HEADER..) == Some(&self.token[..])
    }
}

/// That of IP (RFC 1071). For IPv6 the kernel makes it.
fn checksum(packet: &[u8]) -> u16 {
    let words = packet
        .chunks(2)
        .map(|pair| u32::from(pair[0]) << 8 | u32::from(*pair.get(1).unwrap_or(&0)));
    let mut sum: u32 = words.sum();
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    !(sum as u16)
}

async fn hear(pinger: Option<&Pinger>) -> IpAddr {
    match pinger {
        Some(pinger) => pinger.hear().await,
        None => std::future::pending().await,
    }
}

impl Follower {
    pub(super) async fn follow_ping(&self, ping: &PingDevice, ring: Handle) {
        let mut partitions = ring.partition();
        if begin(&mut partitions).await.is_none() {
            return;
        }
        let addresses: BTreeSet<IpAddr> =
            ping.targets.iter().flat_map(|target| target.addresses.iter().copied()).collect();
        let open = |v4: bool| {
            let needed = addresses.iter().any(|address| address.is_ipv4() == v4);
            needed.then(|| Pinger::open(v4)).transpose()
        };
        let (mut v4, mut v6) = match (open(true), open(false)) {
            (Ok(v4), Ok(v6)) => (v4, v6),
            (Err(error), _) | (_, Err(error)) => {
                return self.say(&format!("the ping nodes cannot be pinged: {error}"), true);
            }
        };
        let mut heard: BTreeMap<IpAddr, Instant> = BTreeMap::new();
        let mut claim =
            Claim { number: 0, members: BTreeSet::new(), firm: true, until: Instant::now() };
        let mut ticks = interval(ping.interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let address = tokio::select! {
                address = hear(v4.as_ref()) => address,
                address = hear(v6.as_ref()) => address,
                _ = ticks.tick() => {
                    for address in &addresses {
                        let pinger = if address.is_ipv4() { &mut v4 } else { &mut v6 };
                        if let Some(pinger) = pinger {
                            pinger.ask(*address).await;
                        }
                    }
                    if partitions.has_changed().is_err() {
                        return;
                    }
                    self.judge(ping, &heard, &mut claim);
                    ring.claim(claim.clone());
                    continue;
                }
            };
            heard.insert(address, Instant::now());
            if claim.members.is_empty() {
                self.judge(ping, &heard, &mut claim);
                ring.claim(claim.clone());
            }
        }
    }

    /// This node reaches the world while every target has answered lately.
    fn judge(&self, ping: &PingDevice, heard: &BTreeMap<IpAddr, Instant>, claim: &mut Claim) {
        let mut missing = Vec::new();
        let mut until = None;
        for target in &ping.targets {
            let last = target.addresses.iter().filter_map(|address| heard.get(address)).max();
            match last.map(|last| *last + self.conf.timeout) {
                Some(end) if end > Instant::now() => {
                    until = Some(until.map_or(end, |until: Instant| until.min(end)));
                }
                _ => missing.push(target.name.as_str()),
            }
        }
        let members = BTreeSet::from_iter(missing.is_empty().then_some(self.local));
        if members != claim.members {
            claim.number += 1;
            claim.members = members;
        }
        claim.until = until.unwrap_or_else(Instant::now);
        if missing.is_empty() {
            self.say("all of them answer", false);
        } else {
            self.say(&format!("no answer from {}", missing.join(", ")), true);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sum_is_that_of_the_rfc() {
        let packet = [0x00, 0x01, 0xf2, 0x03, 0xf4, 0xf5, 0xf6, 0xf7];
        assert_eq!(checksum(&packet), !0xddf2);
        assert_eq!(checksum(&[0xff]), !0xff00);
    }
}
