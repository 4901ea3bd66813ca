//! keepalived's `UDP_CHECK`: one datagram, and either no ICMP error or a certain reply.

use std::ops::RangeInclusive;
use std::time::Duration;

use nix::sys::socket::{setsockopt, sockopt};

use super::{Outcome, Route, broken};

/// A datagram and the reply that it must get.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Udp {
    /// What is sent.
    pub payload: Vec<u8>,
    /// How the reply must begin, as bytes with masks of the bits that count. `None`: silence is success.
    pub reply: Option<Vec<(u8, u8)>>,
    /// The allowed length of a required reply.
    pub length: RangeInclusive<usize>,
}

impl Udp {
    /// Sends the datagram and waits for at most `timeout`.
    pub async fn ask(&self, route: &Route, timeout: Duration) -> Outcome {
        let socket = route.udp()?;
        // Otherwise "host unreachable" is not reported, and a dead host would pass.
        match route.to.is_ipv4() {
            true => setsockopt(&socket, sockopt::Ipv4RecvErr, &true),
            false => setsockopt(&socket, sockopt::Ipv6RecvErr, &true),
        }
        .map_err(broken)?;
        socket.send(&self.payload).await.map_err(broken)?;
        let mut reply = vec![0; 1 << 16];
        let received = tokio::time::timeout(timeout, socket.recv(&mut reply)).await;
        let length = received.ok().transpose().map_err(|error| format!("no service: {error}"))?;
        let Some(wanted) = &self.reply else { return Ok(()) };
        let length = length.ok_or_else(|| format!("no answer within {timeout:?}"))?;
        if !self.length.contains(&length) {
            return Err(format!("the reply has an unexpected length of {length} bytes"));
        }
        let mut pairs = reply[..length].iter().zip(wanted);
        match pairs.position(|(got, (byte, mask))| (got ^ byte) & mask != 0) {
            Some(at) => Err(format!("the reply differs from require_reply in byte {}", at + 1)),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::probe::mock;

    #[tokio::test]
    async fn replies_and_errors_decide() {
        let minute = Duration::from_secs(60);
        let check = |reply| Udp { payload: vec![0x12, 0x34], reply, length: 0..=255 };
        let echo = || mock::udp(<[u8]>::to_vec);
        let masked = check(Some(vec![(0x12, 0xff), (0x30, 0xf0)]));
        assert_eq!(masked.ask(&echo().await, minute).await, Ok(()));
        let other = check(Some(vec![(0x13, 0xff)])).ask(&echo().await, minute).await;
        assert_eq!(other.unwrap_err(), "the reply differs from require_reply in byte 1");

        let silent = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let route = silent.local_addr().unwrap().into();
        assert_eq!(check(None).ask(&route, Duration::from_millis(10)).await, Ok(()));
        // A socket that is connected elsewhere makes the kernel answer "port unreachable".
        silent.connect(route.to).unwrap();
        assert!(check(None).ask(&route, minute).await.unwrap_err().starts_with("no service"));
    }
}
