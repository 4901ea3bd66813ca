//! Transient attributes from the recurring monitors of our own agents.
//!
//! `attrd_updater` would cost such a monitor several times as much as all else that it does. So it sends a datagram
//! with three lines instead: the name, the delay in milliseconds, and the value. There is no answer: if an update is
//! refused, the next monitor repeats it.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::{fs, io};

use crm_api::proto::AttributeUpdate;
use crmd_core::controller::Request;
use tokio::net::UnixDatagram;
use tokio::sync::{mpsc, oneshot};

use crate::server::ToController;

/// Agents send nothing as long; one that fills the buffer may have been cut off.
const BUFFER: usize = 8192;

/// Takes updates for `node` on a socket in the run-time directory, until the daemon ends.
pub fn serve(run: &Path, node: &str, requests: mpsc::Sender<ToController>) -> io::Result<()> {
    // The directory keeps other users out from the socket's first moment on.
    let directory = run.join("updates");
    fs::create_dir_all(&directory)?;
    fs::set_permissions(&directory, fs::Permissions::from_mode(0o700))?;
    let path = directory.join("socket");
    // An earlier daemon's. If it cannot be removed, binding says why.
    let _ = fs::remove_file(&path);
    let (socket, node) = (UnixDatagram::bind(path)?, node.to_owned());
    tokio::spawn(async move {
        let mut buffer = vec![0; BUFFER];
        while let Ok(length) = socket.recv(&mut buffer).await {
            let Some(update) = read(&buffer[..length], &node) else { continue };
            let (no_answer, _) = oneshot::channel();
            let request = ToController::Request(Request::UpdateAttribute(update), no_answer);
            if requests.send(request).await.is_err() {
                return;
            }
        }
    });
    Ok(())
}

fn read(datagram: &[u8], node: &str) -> Option<AttributeUpdate> {
    let text = str::from_utf8(datagram).ok().filter(|text| text.len() < BUFFER)?;
    let [name, delay, value] = text.split('\n').collect::<Vec<_>>()[..] else { return None };
    let is_plain = |text: &str| text.bytes().all(|byte| matches!(byte, b' '..=b'~'));
    (!name.is_empty() && is_plain(name) && is_plain(value)).then_some(AttributeUpdate {
        node: node.into(),
        name: name.into(),
        value: Some(value.into()),
        transient: true,
        delay_ms: Some(delay.parse().ok()?),
        ..AttributeUpdate::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_well_formed_updates_reach_the_controller() {
        let run = tempfile::tempdir().unwrap();
        let (sender, mut requests) = mpsc::channel(4);
        serve(run.path(), "n1", sender).unwrap();
        let (agent, socket) = (UnixDatagram::unbound().unwrap(), run.path().join("updates/socket"));
        let long = format!("a\n0\n{}", "x".repeat(BUFFER));
        for text in ["a\n0", "\n0\nx", "a\nsoon\nx", "a\n0\n\u{1b}[2J", &long, "ping\n5000\n2"] {
            agent.send_to(text.as_bytes(), &socket).await.unwrap();
        }
        let Some(ToController::Request(Request::UpdateAttribute(update), _)) =
            requests.recv().await
        else {
            panic!("an update is expected");
        };
        assert_eq!((&*update.node, &*update.name), ("n1", "ping"));
        assert_eq!((update.value.as_deref(), update.delay_ms), (Some("2"), Some(5000)));
        assert!(update.transient);
    }
}
