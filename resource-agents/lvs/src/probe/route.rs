//! The sockets of checks: where they connect to, and from where.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use socket2::{Domain, Socket, Type};
use tokio::net::{TcpSocket, TcpStream, UdpSocket};

/// The server that a check connects to, and the local end of the connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// The server.
    pub to: SocketAddr,
    /// The source address, instead of the one that routing chooses.
    pub source: Option<IpAddr>,
    /// The source port; 0 is any.
    pub source_port: u16,
    /// The outgoing interface.
    pub interface: Option<String>,
    /// The firewall mark of the packets; 0 is none.
    pub mark: u32,
}

impl From<SocketAddr> for Route {
    fn from(to: SocketAddr) -> Self {
        Self { to, source: None, source_port: 0, interface: None, mark: 0 }
    }
}

impl Route {
    /// Opens a TCP connection.
    pub(super) async fn tcp(&self) -> Result<TcpStream, String> {
        let connect = async {
            TcpSocket::from_std_stream(self.socket(Type::STREAM)?.into()).connect(self.to).await
        };
        connect.await.map_err(|error| format!("no connection: {error}"))
    }

    /// Opens a connected UDP socket.
    pub(super) fn udp(&self) -> Result<UdpSocket, String> {
        let connect = || {
            let socket = self.socket(Type::DGRAM)?;
            socket.connect(&self.to.into())?;
            UdpSocket::from_std(socket.into())
        };
        connect().map_err(|error| format!("no connection: {error}"))
    }

    fn socket(&self, kind: Type) -> io::Result<Socket> {
        let socket = Socket::new(Domain::for_address(self.to), kind.nonblocking(), None)?;
        if let Some(interface) = &self.interface {
            socket.bind_device(Some(interface.as_bytes()))?;
        }
        if self.mark != 0 {
            socket.set_mark(self.mark)?;
        }
        if self.source_port != 0 {
            // The next check needs the same port, so it must not stay in TIME_WAIT.
            socket.set_reuse_address(true)?;
            socket.set_linger(Some(Duration::ZERO))?;
        }
        if self.source.is_some() || self.source_port != 0 {
            let any: IpAddr = match self.to {
                SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
                SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
            };
            socket.bind(&SocketAddr::new(self.source.unwrap_or(any), self.source_port).into())?;
        }
        Ok(socket)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_source_address_can_be_chosen() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let source: IpAddr = "127.0.0.7".parse().unwrap();
        let route = Route { source: Some(source), ..listener.local_addr().unwrap().into() };
        let _stream = route.tcp().await.unwrap();
        assert_eq!(listener.accept().await.unwrap().1.ip(), source);
    }
}
