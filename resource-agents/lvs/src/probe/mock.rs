//! Servers for tests: on loopback, one connection each, played by the test.

use std::future::Future;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};

use super::Route;

/// Serves one connection with `play`; returns where.
pub async fn tcp<F>(play: impl FnOnce(TcpStream) -> F + Send + 'static) -> Route
where
    F: Future<Output = ()> + Send,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let (stream, _) = listener.accept().await.unwrap();
        play(stream).await;
    });
    at.into()
}

/// Answers one request, whatever it is, and closes.
pub async fn answer(text: &'static str) -> Route {
    tcp(move |mut stream| async move {
        let mut request = [0; 4096];
        let _ = stream.read(&mut request).await;
        let _ = stream.write_all(text.as_bytes()).await;
    })
    .await
}

/// Answers one datagram with what `play` makes of it.
pub async fn udp(play: impl FnOnce(&[u8]) -> Vec<u8> + Send + 'static) -> Route {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let at = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut request = [0; 4096];
        let (length, from) = socket.recv_from(&mut request).await.unwrap();
        socket.send_to(&play(&request[..length]), from).await.unwrap();
    });
    at.into()
}
