//! Admits a machine as a remote node. [`crm_remoted::enrollment`] describes the exchange.

use std::net::{TcpStream, ToSocketAddrs as _};
use std::time::Duration;

use crm_api::proto::commit_request::Change;
use crm_api::proto::{CommitRequest, SecretUpdate, Version};
use crm_core::cib::Element;
use crm_core::cib::remote::connection;
use crm_lrm::secrets::REFERENCE;
use crm_messaging::join::{Channel, JoinError};
use crm_remoted::enrollment::{self, DEFAULT_PORT, FINGERPRINT, IDENTITY, check_name};
use crm_remoted::pinned::{Identity, parse_fingerprint};
use crmd_core::controller::{Refusal, Reply, Request};
use prost::Message as _;
use tokio::sync::{mpsc, oneshot};

use crate::server::ToController;

/// How long the host may take to start its daemon.
pub const START_TIMEOUT: Duration = Duration::from_secs(90);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How often the commit is retried after losing a race with another one.
const MAX_RETRIES: u32 = 32;

/// One admission.
pub struct Admission<'a> {
    /// To the controller.
    pub requests: &'a mpsc::Sender<ToController>,
    /// The name of the cluster.
    pub cluster: String,
    /// What the host has asked for.
    pub request: enrollment::Request,
    /// The name that its token was made for.
    pub granted_name: Option<String>,
}

impl Admission<'_> {
    /// Conducts the exchange. `spend_token` is called once nothing but the cluster can refuse any more, and returns
    /// false if the token is gone.
    ///
    /// # Errors
    /// The connection has failed. A refusal is sent to the host, and is no error.
    pub fn run(
        mut self,
        channel: &mut Channel<&TcpStream>,
        spend_token: impl FnOnce() -> bool,
    ) -> Result<(), JoinError> {
        let mut reply = enrollment::Reply { cluster: self.cluster.clone(), ..Default::default() };
        let identity = match self.check().and_then(|()| Identity::generate("cluster")) {
            Ok(identity) => identity,
            Err(refusal) => {
                return channel.send(&enrollment::Reply { refusal, ..reply }.encode_to_vec());
            }
        };
        reply.fingerprint = identity.fingerprint;
        channel.send(&reply.encode_to_vec())?;
        channel.receive()?;
        let admitted = self.reach().and_then(|()| match spend_token() {
            true => self.configure(identity.pem),
            false => Err("the token was used by another machine meanwhile".into()),
        });
        match admitted {
            Ok(()) => tracing::info!("{} joins the cluster as a remote node", self.request.name),
            Err(refusal) => reply.refusal = refusal,
        }
        channel.send(&reply.encode_to_vec())
    }

    fn check(&mut self) -> Result<(), String> {
        let request = &mut self.request;
        check_name(&request.name)?;
        request.fingerprint = parse_fingerprint(&request.fingerprint)?;
        let is_host = |c: char| c.is_ascii_alphanumeric() || ".-_:".contains(c);
        if !(1..=253).contains(&request.server.len()) || !request.server.chars().all(is_host) {
            return Err("its address is neither an IP address nor a host name".into());
        }
        if !(1..=u16::MAX.into()).contains(&request.port) {
            return Err(format!("{} is not a TCP port", request.port));
        }
        self.commit_request().map(drop)
    }

    /// A connection resource that cannot start would fail on every member, so a closed port is reported beforehand.
    fn reach(&self) -> Result<(), String> {
        let enrollment::Request { server, port, .. } = &self.request;
        let connect = || {
            let mut addresses =
                (server.as_str(), u16::try_from(*port).unwrap_or(0)).to_socket_addrs()?;
            let address = addresses.next().ok_or(std::io::ErrorKind::AddrNotAvailable)?;
            TcpStream::connect_timeout(&address, CONNECT_TIMEOUT)
        };
        connect().map(drop).map_err(|error| {
            format!(
                "the member cannot connect to {server} port {port}: {error}; open that TCP port, or specify address="
            )
        })
    }

    fn configure(&self, identity: String) -> Result<(), String> {
        // Checked again, so that the secret of a node that has joined meanwhile is not replaced.
        let mut commit = self.commit_request()?;
        self.set_secret(Some(identity))?;
        let mut retries = 0;
        loop {
            match self.ask(Request::Commit(Box::new(commit)))? {
                Reply::Refused(Refusal::Stale, _) if retries < MAX_RETRIES => retries += 1,
                Reply::Refused(_, why) => return self.set_secret(None).and(Err(why)),
                _ => return Ok(()),
            }
            commit = self.commit_request()?;
        }
    }

    fn set_secret(&self, value: Option<String>) -> Result<(), String> {
        let (resource, parameter) = (self.request.name.clone(), IDENTITY.into());
        match self.ask(Request::UpdateSecret(SecretUpdate { resource, parameter, value }))? {
            Reply::Refused(_, why) => Err(why),
            _ => Ok(()),
        }
    }

    /// The commit that adds the node to the current configuration.
    fn commit_request(&self) -> Result<CommitRequest, String> {
        let Reply::Cib { cib, version, quorate: true } =
            self.ask(Request::QueryCib { section: String::new() })?
        else {
            return Err("this part of the cluster has no quorum: try another member".into());
        };
        check_rights(&cib, &self.request.name, self.granted_name.as_deref())?;
        let configuration = with_node(&cib, &self.request)?;
        Ok(CommitRequest {
            base: Some(Version {
                admin_epoch: version.admin_epoch,
                epoch: version.epoch,
                num_updates: 0,
            }),
            change: Some(Change::Configuration(configuration.to_string())),
            author: self.request.name.clone(),
            command: "cluster join --remote".into(),
            ..CommitRequest::default()
        })
    }

    fn ask(&self, request: Request) -> Result<Reply, String> {
        let (sender, reply) = oneshot::channel();
        let stopping = || "the daemon is stopping".to_string();
        self.requests
            .blocking_send(ToController::Request(request, sender))
            .map_err(|_| stopping())?;
        reply.blocking_recv().map_err(|_| stopping())
    }
}

/// A host gets the roles of its name, so only the administrator may choose one that has any, even while ACLs are off.
fn check_rights(cib: &Element, name: &str, granted: Option<&str>) -> Result<(), String> {
    let mut owners = cib
        .at(&["configuration", "acls"])
        .into_iter()
        .flat_map(|it| it.children_named("acl_target"));
    let has_roles = owners
        .any(|it| it.attr("name").or(it.id()).is_some_and(|it| it.eq_ignore_ascii_case(name)));
    match granted {
        Some(granted) if granted != name => {
            Err(format!("the token was made for another name: specify name={granted}"))
        }
        None if has_roles || ["root", "hacluster"].contains(&name) => Err(format!(
            "the name {name} has access rights: specify another one with name=, or get a token from 'crm cluster token --remote name={name}'"
        )),
        _ => Ok(()),
    }
}

/// The configuration with the connection resource of the node.
fn with_node(cib: &Element, request: &enrollment::Request) -> Result<Element, String> {
    let enrollment::Request { name, server, port, fingerprint } = request;
    let is_name = |value: Option<&str>| value.is_some_and(|value| value.eq_ignore_ascii_case(name));
    let mut configuration =
        cib.child("configuration").cloned().ok_or("there is no configuration")?;
    let is_taken = |element: &Element| match element.name() {
        // It may have been written in advance, to give the node attributes.
        "node" => is_name(element.attr("uname").or(element.id())) && !is_entry(element, name),
        "nvpair" => element.attr("name") == Some("remote-node") && is_name(element.attr("value")),
        "acl_target" => false,
        _ => is_name(element.id()),
    };
    if configuration.descendants().any(is_taken) {
        let removal = connection(cib, name)
            .map(|_| format!(", or remove that remote node first with 'crm cluster remove {name}'"))
            .unwrap_or_default();
        return Err(format!(
            "the cluster already has a node or resource named {name}: specify another name with name={removal}"
        ));
    }
    let port = (*port != u32::from(DEFAULT_PORT)).then(|| port.to_string());
    let parameters = [
        ("server", Some(server.as_str())),
        ("port", port.as_deref()),
        (FINGERPRINT, Some(fingerprint.as_str())),
        (IDENTITY, Some(REFERENCE)),
    ];
    let set = format!("{name}-instance_attributes");
    let pair = |(key, value): (&str, Option<&str>)| {
        Some(
            Element::new("nvpair")
                .with("id", format!("{set}-{key}"))
                .with("name", key)
                .with("value", value?),
        )
    };
    let parameters = parameters.into_iter().filter_map(pair);
    let monitor = Element::new("op")
        .with("id", format!("{name}-monitor-30s"))
        .with("name", "monitor")
        .with("interval", "30s")
        .with("timeout", "30s");
    let start = Element::new("op")
        .with("id", format!("{name}-start-0s"))
        .with("name", "start")
        .with("interval", "0s")
        .with("timeout", "60s");
    let connection = Element::new("primitive")
        .with("id", name)
        .with("class", "ocf")
        .with("provider", "pacemaker")
        .with("type", "remote")
        .with_child(
            parameters
                .fold(Element::new("instance_attributes").with("id", &set), Element::with_child),
        )
        .with_child(Element::new("operations").with_child(monitor).with_child(start));
    configuration.child_or_insert("resources").push(connection);
    Ok(configuration)
}

fn is_entry(node: &Element, name: &str) -> bool {
    node.attr("uname") == Some(name) && node.attr("type") == Some("remote")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::cib::parse;

    #[test]
    fn a_name_with_roles_needs_a_token_of_its_own() {
        let cib = parse("<cib><configuration><acls><acl_target id='ops-rights' name='ops'/></acls></configuration></cib>").unwrap();
        let cases = [
            ("ops", None),
            ("ops", Some("web")),
            ("root", None),
            ("ops", Some("ops")),
            ("web", None),
        ];
        assert_eq!(
            cases.map(|(name, granted)| check_rights(&cib, name, granted).is_ok()),
            [false, false, false, true, true]
        );
    }

    #[test]
    fn a_host_cannot_take_a_name_that_is_in_use() {
        let cib = parse(
            "<cib><configuration><nodes><node id='1' uname='n1'/><node id='r1' uname='r1' type='remote'/></nodes>\
             <resources><primitive id='vm'><meta_attributes id='m'><nvpair id='p' name='remote-node' value='g1'/>\
             </meta_attributes></primitive></resources></configuration></cib>",
        )
        .unwrap();
        let join = |cib: &Element, name: &str| {
            with_node(cib, &enrollment::Request { name: name.into(), ..Default::default() })
        };
        for name in ["n1", "N1", "vm", "g1", "R1"] {
            assert!(join(&cib, name).unwrap_err().contains("already has"), "{name}");
        }
        assert!(!join(&cib, "n1").unwrap_err().contains("remove"));
        let joined = join(&cib, "r1").unwrap();
        assert_eq!(joined.child("resources").unwrap().children().count(), 2);
        assert!(join(&Element::new("cib").with_child(joined), "r1").is_err());
    }
}
