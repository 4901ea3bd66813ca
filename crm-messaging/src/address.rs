//! Sockets on local addresses that may not exist yet, as during a boot with slow DHCP or a failed network card.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener, UdpSocket};

use nix::sys::socket::setsockopt;
use nix::sys::socket::sockopt::IpFreebind;
use socket2::{Domain, Socket, Type};

const BACKLOG: i32 = 1024;

/// Binds a socket whether or not the address exists. It receives as soon as it does.
pub(crate) fn bind(socket: &Socket, address: SocketAddr) -> io::Result<()> {
    // The option applies to IPv6 sockets too. If it is refused, an existing address can still be bound.
    let _ = setsockopt(socket, IpFreebind, &true);
    socket.bind(&address.into())
}

/// Listens on an address whether or not it exists.
///
/// # Errors
/// The port is in use or privileged, or the IP version is not supported.
pub fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    bind(&socket, address)?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

/// Whether no interface has this address, or has it only as a tentative IPv6 address. Sends nothing, and unlike a
/// list of the interfaces does not wait for a change of the network configuration to finish.
pub fn is_missing(mut address: SocketAddr) -> bool {
    let target = address;
    address.set_port(0);
    match UdpSocket::bind(address) {
        Err(error) => error.kind() == ErrorKind::AddrNotAvailable,
        // With `net.ipv4.ip_nonlocal_bind` any address can be bound, but only an existing one is a valid source.
        Ok(socket) => {
            let is_invalid = |e: io::Error| {
                matches!(e.kind(), ErrorKind::NetworkUnreachable | ErrorKind::InvalidInput)
            };
            address.is_ipv4() && socket.connect(target).is_err_and(is_invalid)
        }
    }
}

/// A warning for a listener whose address is missing.
pub fn warning(address: SocketAddr) -> Option<String> {
    let ip = address.ip();
    (!ip.is_unspecified() && is_missing(address)).then(|| {
        format!("no interface has the address {ip}; connections are accepted once one does")
    })
}
