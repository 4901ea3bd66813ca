//! Clients outside of the cluster, which know nothing but an address.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use nix::sched::{CloneFlags, setns};

use super::Cluster;

/// Puts the calling thread, and those that it starts, into the lab's network.
pub fn enter(cluster: &Cluster) -> Result<(), String> {
    let path = format!("/proc/{}/ns/net", cluster.hosts.lab.holder()?);
    let network = File::open(path).map_err(|e| e.to_string())?;
    setns(network, CloneFlags::CLONE_NEWNET).map_err(|e| e.to_string())
}

fn connect(address: &str, accept: Duration, answer: Duration) -> io::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&address.parse().map_err(io::Error::other)?, accept)?;
    stream.set_read_timeout(Some(answer))?;
    Ok(stream)
}

/// A connection to a web server whose page is one line.
pub struct Web(BufReader<TcpStream>);

impl Web {
    pub fn connect(address: &str, patience: Duration) -> io::Result<Web> {
        Ok(Web(BufReader::new(connect(address, patience, patience)?)))
    }

    pub fn port(&self) -> io::Result<u16> {
        Ok(self.0.get_ref().local_addr()?.port())
    }

    pub fn get(&mut self) -> io::Result<String> {
        self.0.get_mut().write_all(b"GET / HTTP/1.1\r\nHost: lab\r\n\r\n")?;
        let mut lines = self.0.by_ref().lines();
        let mut line = || lines.next().ok_or(io::ErrorKind::UnexpectedEof)?;
        while !line()?.is_empty() {}
        line()
    }
}

/// A connection to MariaDB as the user `client`, who has no password.
pub struct Database(TcpStream);

impl Database {
    pub fn connect(address: &str) -> io::Result<Database> {
        const PROTOCOL_41_AND_SECURE_CONNECTION: u32 = 0x8200;
        let stream = connect(address, Duration::from_millis(200), Duration::from_secs(2))?;
        let mut database = Database(stream);
        database.receive()?;
        let mut login = PROTOCOL_41_AND_SECURE_CONNECTION.to_le_bytes().to_vec();
        login.resize(32, 0);
        login.extend(b"client\0\0");
        database.ask(1, &login)?;
        Ok(database)
    }

    /// Succeeds only if the server has acknowledged the statement.
    pub fn execute(&mut self, statement: &str) -> io::Result<()> {
        self.ask(0, format!("\x03{statement}").as_bytes())
    }

    fn ask(&mut self, sequence: u8, content: &[u8]) -> io::Result<()> {
        self.0.write_all(&[&content.len().to_le_bytes()[..3], &[sequence], content].concat())?;
        match &self.receive()?[..] {
            [0, ..] => Ok(()),
            refusal => Err(io::Error::other(String::from_utf8_lossy(refusal))),
        }
    }

    fn receive(&mut self) -> io::Result<Vec<u8>> {
        let mut header = [0; 4];
        self.0.read_exact(&mut header)?;
        let mut content = vec![0; u32::from_le_bytes(header) as usize & 0xff_ffff];
        self.0.read_exact(&mut content)?;
        Ok(content)
    }
}
