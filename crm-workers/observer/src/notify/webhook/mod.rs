//! A POST request with JSON, in the format of the service behind the URL.

mod format;
#[cfg(test)]
pub mod mock;
mod proxy;
mod reply;
mod secrets;
mod services;
#[cfg(test)]
mod tests;
mod tls;
mod trust;

use std::io::Read as _;

use crm_api::proto::StateReply;
use rustls::pki_types::CertificateDer;
use ureq::http::Uri;
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{ConnectProxyConnector, Connector as _, TcpConnector};
use ureq::{Agent, Error, Proxy};

use self::reply::Reply;
use self::services::Service;
use self::tls::TlsConnector;
use super::Batch;
use super::channel::{Failure, TIMEOUT};

/// The most bytes of a reply that are read. Some services repeat the message in it.
const MAX_REPLY: u64 = 64 * 1024;

pub struct Webhook {
    url: Uri,
    service: &'static Service,
    agent: Agent,
}

impl Webhook {
    /// With this host's proxy and trust store.
    pub fn new(url: Uri) -> Result<Webhook, String> {
        let proxy = proxy::of_host(&url)?;
        let is_tls_proxy = |proxy: &Proxy| proxy.uri().scheme_str() == Some("https");
        let needs_tls = url.scheme_str() == Some("https") || proxy.iter().any(is_tls_proxy);
        let trusted =
            if needs_tls { rustls_native_certs::load_native_certs().certs } else { Vec::new() };

        Ok(Webhook { service: services::of(&url), agent: agent(proxy, trusted), url })
    }

    pub fn fits(&self, batch: &Batch, sender: &StateReply) -> bool {
        self.service.fits(batch, sender)
    }

    pub fn send(&self, batch: &Batch, sender: &StateReply) -> Result<(), Failure> {
        let document = self.service.format.document(batch, sender);
        let mut request = self.agent.post(&self.url).content_type("application/json");
        if let Some((name, value)) = self.service.parameter {
            request = request.query(name, value);
        }

        let response = request.send(document.to_string());
        let response = response.map_err(|error| Failure::unavailable(describe(&error)))?;
        let (head, body) = response.into_parts();

        // If the body breaks off, the status and the received part decide.
        let mut received = Vec::new();
        let _ = body.into_reader().take(MAX_REPLY).read_to_end(&mut received);

        let reply = Reply {
            status: head.status,
            retry_after: reply::retry_after(&head.headers, crm_client::predict::now()),
            body: &String::from_utf8_lossy(&received),
        };
        reply.outcome(self.service.receipt, &self.url)
    }
}

fn agent(proxy: Option<Proxy>, trusted: Vec<CertificateDer<'static>>) -> Agent {
    // A client that follows a redirection drops the body, so the message would count as delivered.
    let config = Agent::config_builder()
        .proxy(proxy)
        .max_redirects(0)
        .max_idle_connections(0)
        .http_status_as_error(false)
        .timeout_global(Some(TIMEOUT))
        .user_agent(concat!("crm/", env!("CARGO_PKG_VERSION")));
    let connector =
        ().chain(ConnectProxyConnector::default())
            .chain(TcpConnector::default())
            .chain(TlsConnector::new(trusted));

    Agent::with_parts(config.build(), connector, DefaultResolver::default())
}

fn describe(error: &Error) -> String {
    match error {
        Error::Io(error) => {
            let of_tls = error.get_ref().and_then(|inner| inner.downcast_ref());
            of_tls.map_or_else(|| error.to_string(), trust::describe)
        }
        Error::Rustls(error) => trust::describe(error),
        Error::Timeout(_) => format!("no answer within {} s", TIMEOUT.as_secs()),
        Error::BadUri(_) | Error::Http(_) => "the URL is invalid".into(),
        error => error.to_string(),
    }
}
