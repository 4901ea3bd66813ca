//! The primary's part of a reseed.
//!
//! A *reseed* replaces a replica's data with a copy of the primary's. The primary's monitor starts this background
//! [worker](super::worker) when a replica publishes [`State::Waiting`] with its TLS certificate. The donor replies with
//! an [`Answer`] in a node attribute: the size of the data and its own certificate, or the reason of a failure. It
//! deletes the attribute after a success, and leaves a failure for the replica to read.

use std::time::{Duration, Instant};

use super::backup::Backup;
use super::channel::{Identity, Outgoing};
use super::state::{Answer, State};
use super::{Explain as _, Reseed, clone, workspace};
use crate::attribute;
use crate::declare::Failure;
use crate::mysql::{pause, record};

/// How long an answer stays for a replica that has not reacted to it.
const LINGER: Duration = Duration::from_secs(30);

/// Serves a replica that waits with this certificate.
pub fn run(reseed: Reseed<'_>, replica: &str, certificate: &str) -> Result<(), Failure> {
    let mut donor = Donor { reseed, replica, certificate, stream: None };
    if let Err(failure) = donor.serve() {
        donor.publish(&Answer::Failed(failure.reason.clone()));
        return Err(failure);
    }

    donor.wait_for_reaction();
    attribute::delete(reseed.context, &donor.attribute());
    Ok(())
}

struct Donor<'a> {
    reseed: Reseed<'a>,
    /// The replica's node.
    replica: &'a str,
    /// The replica's certificate.
    certificate: &'a str,
    /// The connection to the replica. It stays open until a failure is published, so that the replica finds the reason
    /// when the connection closes.
    stream: Option<Outgoing>,
}

impl Donor<'_> {
    /// MariaDB: sends a backup. MySQL: only prepares the server, from which the replica then fetches the copy.
    fn serve(&mut self) -> Result<(), Failure> {
        let server = self.reseed.server;
        let identity = Identity::new().explain("cannot make a key")?;
        let ready = Answer::Ready(workspace::size(server.data()), identity.certificate());

        if !server.is_mariadb()? {
            clone::offer(&server.client("replication_user", "replication_passwd")?)?;
            self.publish(&ready);
            return Ok(());
        }

        let backup = Backup::new(self.reseed)?;
        let port = self.reseed.port();
        self.publish(&ready);

        let replica = self.replica;
        let stream = identity
            .connect((replica, port), self.certificate)
            .explain(&format!("cannot connect to port {port} of {replica} (reseed_port)"))?;
        backup.send(self.stream.insert(stream))
    }

    /// Waits for at most [`LINGER`] until the replica has seen the answer, and so stops waiting.
    fn wait_for_reaction(&self) {
        let begin = Instant::now();
        let waiting = State::Waiting(self.certificate.into());

        while self.reseed.states().get(self.replica) == Some(&waiting) && begin.elapsed() < LINGER {
            pause(begin);
        }
    }

    fn publish(&self, answer: &Answer) {
        let value = answer.addressed_to(self.certificate);
        attribute::set(self.reseed.context, &self.attribute(), &value);
    }

    /// The name of the node attribute with the answer.
    fn attribute(&self) -> String {
        record::name(self.reseed.context, Answer::SUFFIX)
    }
}
