//! Makes the requests of a check, with the probes of the load balancer.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use crm_core::checks::explain_misleading;
use crm_core::redact::one_line;
use crm_lvs::probe::program::Program;
use crm_lvs::probe::url::Target;
use resource_agents::interface::is_foreign;

use super::survey::{Duty, Role};

/// The longest reason that is kept. It may quote the service.
const MAX_REASON: usize = 200;

/// The outcome of asking once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    Good,
    /// The service has given no answer, or a bad one.
    Bad(String),
    /// No request could be made, which says nothing about the service.
    Unusable(String),
    /// Another node runs the service, and the URL would lead to this one.
    NotForClients,
}

/// Asks one service, and remembers its addresses between the requests.
pub struct Asker {
    target: Option<Result<Target, String>>,
    command: Option<String>,
    timeout: Duration,
    is_client: bool,
    misleading: BTreeSet<IpAddr>,
    /// The name is resolved again only after a failure, so that a check does not depend on the name server.
    addresses: Vec<SocketAddr>,
    has_failed: bool,
}

impl Asker {
    pub fn new(duty: &Duty) -> Asker {
        Asker {
            target: duty.requests.url.as_deref().map(Target::parse),
            command: duty.requests.command.clone(),
            timeout: duty.timeout,
            is_client: matches!(duty.role, Role::Client { .. }),
            misleading: duty.misleading.clone(),
            addresses: Vec::new(),
            has_failed: false,
        }
    }

    pub async fn ask(&mut self) -> Reply {
        let reply = self.request_url().await;
        match &self.command {
            Some(command) if reply == Reply::Good => run(command.clone(), self.timeout).await,
            _ => reply,
        }
    }

    async fn request_url(&mut self) -> Reply {
        let target = match &self.target {
            None => return Reply::Good,
            Some(Err(mistake)) => return Reply::Unusable(mistake.clone()),
            Some(Ok(target)) => target,
        };

        if self.addresses.is_empty() || self.has_failed {
            match target.resolve(self.timeout / 2).await {
                Ok(addresses) => self.addresses = addresses,
                Err(error) if self.addresses.is_empty() => return Reply::Unusable(error),
                Err(_) => {}
            }
        }
        if self.is_client && !self.addresses.iter().all(|address| is_foreign(address.ip())) {
            return Reply::NotForClients;
        }

        let mut ips = self.addresses.iter().map(SocketAddr::ip);
        if let Some(ip) = ips.find(|ip| self.misleading.contains(ip)) {
            return Reply::Unusable(explain_misleading(ip));
        }

        let outcome = target.ask(&self.addresses, self.timeout).await;
        self.has_failed = outcome.is_err();
        match outcome {
            Ok(()) => Reply::Good,
            Err(error) => Reply::Bad(describe(target, &error)),
        }
    }
}

/// The path is left out, because the reason is sent in notifications.
fn describe(target: &Target, error: &str) -> String {
    one_line(&format!("{} port {}: {error}", target.host, target.port), MAX_REASON).into_owned()
}

/// Runs a command from a thread of its own. Starting a program waits for the disk, which must hold up neither the main
/// loop nor the thread pool.
async fn run(command: String, timeout: Duration) -> Reply {
    let program = Program::new(vec!["/bin/sh".into(), "-c".into(), command]);
    let runtime = tokio::runtime::Handle::current();
    let (sender, result) = tokio::sync::oneshot::channel();
    let thread = std::thread::Builder::new().name("check".into()).spawn(move || {
        let _ = sender.send(runtime.block_on(program.ask(timeout)));
    });
    if let Err(error) = thread {
        return Reply::Unusable(format!("its check-command cannot be started: {error}"));
    }

    match result.await {
        Ok(Ok(_)) => Reply::Good,
        Ok(Err(error)) => Reply::Bad(format!("check-command: {error}")),
        Err(error) => Reply::Unusable(format!("its check-command has no result: {error}")),
    }
}

/// Requests a URL once, for a client that is about to commit it as a check.
pub async fn try_url(url: &str, timeout: Duration) -> Result<(), String> {
    let target = Target::parse(url)?;
    let addresses = target.resolve(timeout / 2).await?;
    target.ask(&addresses, timeout).await.map_err(|error| describe(&target, &error))
}
