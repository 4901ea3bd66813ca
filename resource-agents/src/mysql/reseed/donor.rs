//! The primary's part of a reseed.

use std::time::{Duration, Instant};

use super::backup::Backup;
use super::channel::Identity;
use super::state::{Answer, State};
use super::{Explain as _, Reseed, clone, workspace};
use crate::attribute;
use crate::declare::Failure;
use crate::mysql::{pause, record};

/// How long an answer stays for a replica that has not reacted to it.
const LINGER: Duration = Duration::from_secs(30);

/// Serves a replica that waits with this certificate.
pub fn run(reseed: Reseed<'_>, replica: &str, certificate: &str) -> Result<(), Failure> {
    let Reseed { context, server } = reseed;
    let name = record::name(context, Answer::SUFFIX);
    let answer = |answer: Answer| attribute::set(context, &name, &answer.addressed_to(certificate));
    // It stays open until a failure is published, so that the replica finds the reason.
    let mut stream = None;
    let mut serve = || {
        let identity = Identity::new().explain("cannot make a key")?;
        let ready = Answer::Ready(workspace::size(server.data()), identity.certificate());
        if !server.is_mariadb()? {
            return clone::offer(&server.client("replication_user", "replication_passwd")?)
                .map(|()| answer(ready));
        }
        let (backup, port) = (Backup::new(reseed)?, reseed.port());
        answer(ready);
        let opened = identity.connect((replica, port), certificate);
        backup.send(stream.insert(
            opened.explain(&format!("cannot connect to port {port} of {replica} (reseed_port)"))?,
        ))
    };
    serve().inspect_err(|failure| answer(Answer::Failed(failure.reason.clone())))?;
    let (begin, waiting) = (Instant::now(), State::Waiting(certificate.into()));
    while reseed.states().get(replica) == Some(&waiting) && begin.elapsed() < LINGER {
        pause(begin);
    }
    attribute::delete(context, &name);
    Ok(())
}
