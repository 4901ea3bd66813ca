//! Identifies the user behind a request.
//!
//! The kernel reports the user at the other end of the socket. Root, `hacluster` and the user who runs the daemon may
//! do everything, also on behalf of another user (`CIB_user`, `cibadmin -U`). Members of the group `haclient` may do
//! what the access control lists allow ([`crm_core::acl`]), or everything while those are disabled. Other users can
//! only see the status, without resource parameters, and only if `status-for-everyone` is set.
//!
//! A request from a remote host counts as that of a member of `haclient` who has the name of the remote node and
//! belongs to no other group. It is never exempt, whatever the node is called. A host that has joined with a
//! certificate has the rights in [`joined`] unless the lists name it.

mod joined;

use std::collections::BTreeMap;
use std::ffi::CString;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use crm_core::acl::{self, Policy};
use crm_core::cib::Element;
use crm_core::model::properties::Properties;
use nix::unistd::{Gid, Group, Uid, User, getgrouplist};
use tonic::{Request, Status};

/// The group whose members may use the socket, by Pacemaker's name.
pub const GROUP: &str = "haclient";
/// The cluster's own user, by Pacemaker's name.
const CLUSTER: &str = "hacluster";
/// The field of a request that names the user for whom it is.
const FOR: &str = "crm-user";
/// How long it is believed what the system said of a user; it may have asked another machine.
const BELIEVED: Duration = Duration::from_secs(30);
/// Users who are remembered.
const MOST: usize = 1024;

/// A user as the system knows him.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Caller {
    /// His name, or his number if he has none.
    pub name: String,
    groups: Vec<String>,
    exempt: bool,
    /// A remote node, not a local user.
    remote: bool,
    /// A remote node that has joined with a certificate.
    joined: bool,
}

impl Caller {
    /// Nothing is denied to him.
    pub fn is_exempt(&self) -> bool {
        self.exempt
    }

    /// He may use the socket for more than the status.
    pub fn is_member(&self) -> bool {
        self.exempt || self.remote || self.is_in(GROUP)
    }

    /// A member of the group, wherever the tests run.
    #[cfg(test)]
    pub fn member(name: &str) -> Caller {
        Caller { name: name.into(), groups: vec![GROUP.into()], ..Caller::default() }
    }

    /// Whether this is a remote node.
    pub fn is_remote(&self) -> bool {
        self.remote
    }

    /// Whether this is a remote node that has joined with a certificate.
    pub fn is_joined(&self) -> bool {
        self.joined
    }

    /// Whether this is a joined remote node that the access control lists do not name.
    pub fn has_default_rights(&self, cib: &Element) -> bool {
        self.joined && !joined::has_roles(cib, &self.name)
    }

    fn is_in(&self, group: &str) -> bool {
        self.groups.iter().any(|g| g == group)
    }

    /// What he may do with a document; none if that is everything.
    pub fn policy(&self, cib: &Element) -> Option<Policy> {
        match self.exempt {
            true => None,
            false if self.has_default_rights(cib) => Some(joined::default_policy(cib, &self.name)),
            false if self.remote => {
                acl::are_enabled(cib).then(|| Policy::written(cib, &self.name, |_| false))
            }
            false => Policy::of(cib, &self.name, |group| self.is_in(group)),
        }
    }

    fn look_up(user: Option<User>, name: String) -> Caller {
        let Some(user) = user else { return Caller { name, ..Caller::default() } };
        let of = |name: &str| getgrouplist(&CString::new(name).ok()?, user.gid).ok();
        let groups: Vec<Gid> = of(&user.name).unwrap_or_else(|| vec![user.gid]);
        let name_of = |gid: Gid| Group::from_gid(gid).ok().flatten().map(|group| group.name);
        let exempt = user.uid.is_root() || user.name == CLUSTER;
        let groups = groups.into_iter().filter_map(name_of).collect();
        Caller { name: user.name, groups, exempt, ..Caller::default() }
    }
}

/// Finds out who asks.
#[derive(Clone, Debug)]
pub struct Gate {
    /// The user who runs the daemon.
    owner: Caller,
    uid: u32,
    /// By number, or by name where somebody acts for another one.
    known: Arc<Mutex<BTreeMap<String, (Instant, Caller)>>>,
}

/// The request extension that marks a request as coming from this remote node. Only the daemon itself can set it.
#[derive(Clone, Debug)]
pub struct RemoteNode(pub String);

/// A remote host whose commands reach the API through its connection.
#[derive(Clone, Debug)]
pub struct RemoteHost {
    /// The name of its node.
    pub node: String,
    /// It has joined with a certificate, and does not use a shared key.
    pub is_joined: bool,
}

/// The other end of a connection to the API.
#[derive(Clone, Debug)]
pub enum Peer {
    /// A process on this machine, with its user if the kernel reports one.
    Local(Option<u32>),
    /// A command on a remote host.
    Remote(RemoteHost),
}

/// What a request shows of who has sent it.
#[derive(Clone, Debug)]
pub struct Origin {
    /// The user at the other end of the socket.
    uid: Option<u32>,
    /// For whom the request says that it is, if it does: the name, if that is text.
    other: Option<Option<String>>,
    remote: Option<RemoteHost>,
}

impl Origin {
    /// The remote node from which the request comes.
    pub fn remote_node(&self) -> Option<String> {
        self.remote.as_ref().map(|host| host.node.clone())
    }

    /// That of a request.
    pub fn of<T>(request: &Request<T>) -> Origin {
        let proxied = |RemoteNode(node)| RemoteHost { node, is_joined: false };
        let (uid, remote) = match request.extensions().get().cloned() {
            Some(Peer::Local(uid)) => (uid, None),
            Some(Peer::Remote(host)) => (None, Some(host)),
            None => (None, request.extensions().get().cloned().map(proxied)),
        };
        let other = request.metadata().get(FOR).map(|name| name.to_str().ok().map(str::to_string));
        Origin { uid, other, remote }
    }
}

impl Gate {
    /// For the user who runs this process.
    pub fn new() -> Gate {
        let uid = Uid::effective();
        let name = User::from_uid(uid).ok().flatten().map_or_else(|| uid.to_string(), |u| u.name);
        let owner = Caller { name, exempt: true, ..Caller::default() };
        Gate { owner, uid: uid.as_raw(), known: Arc::default() }
    }

    /// Who asks, or for whom.
    ///
    /// # Errors
    /// The socket does not say it, or he may not act for that one.
    pub async fn caller(&self, origin: Origin) -> Result<Caller, Status> {
        let Origin { uid, other, remote } = origin;
        if let Some(RemoteHost { node: name, is_joined: joined }) = remote {
            return Ok(Caller { name, remote: true, joined, ..Caller::default() });
        }
        let uid = uid.ok_or_else(|| {
            Status::permission_denied("the user of the connection cannot be determined")
        })?;
        let caller = match uid {
            0 => Caller { name: "root".into(), exempt: true, ..Caller::default() },
            uid if uid == self.uid => self.owner.clone(),
            uid => {
                let find = move || User::from_uid(Uid::from_raw(uid)).ok().flatten();
                self.find(uid.to_string(), find).await?
            }
        };
        match other {
            None => Ok(caller),
            Some(Some(name)) if name == caller.name => Ok(caller),
            Some(Some(name)) if caller.exempt => {
                let user = name.clone();
                let find = move || User::from_name(&user).ok().flatten();
                self.find(name, find).await
            }
            Some(_) => Err(Status::permission_denied(format!(
                "{} may not act for another user (CIB_user)",
                caller.name
            ))),
        }
    }

    /// Asks the system, which may take its time, or remembers what it said.
    async fn find(
        &self,
        key: String,
        find: impl FnOnce() -> Option<User> + Send + 'static,
    ) -> Result<Caller, Status> {
        let known = || self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let fresh = |(at, _): &&(Instant, Caller)| at.elapsed() < BELIEVED;
        if let Some((_, caller)) = known().get(&key).filter(fresh) {
            return Ok(caller.clone());
        }
        let name = key.clone();
        let caller = tokio::task::spawn_blocking(move || Caller::look_up(find(), name))
            .await
            .map_err(|e| Status::internal(format!("the user could not be looked up: {e}")))?;
        let mut all = known();
        if all.len() >= MOST {
            all.clear();
        }
        all.insert(key, (Instant::now(), caller.clone()));
        Ok(caller)
    }
}

/// Whether everybody on a node may see the status.
pub fn is_open(cib: &Element) -> bool {
    Properties::in_force(cib).is_status_public()
}

/// What everybody may see: not what resources, devices and alerts are called with, nor who may do what.
pub fn public(cib: &Element) -> Element {
    fn without_parameters(element: &mut Element) {
        element.retain(|c| c.name() != "instance_attributes");
        let deep = |c: &Element| c.descendants().any(|d| d.name() == "instance_attributes");
        element.children_mut().filter(|c| deep(c)).for_each(without_parameters);
    }
    let mut cib = cib.clone();
    if let Some(configuration) = cib.child_mut("configuration") {
        configuration.retain(|section| !matches!(section.name(), "acls" | "alerts"));
        configuration.child_mut("resources").into_iter().for_each(without_parameters);
    }
    cib
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::cib::parse;

    #[test]
    fn the_status_for_everyone_has_no_parameters() {
        let cib = parse(
            "<cib><configuration><crm_config><cluster_property_set id='o'><nvpair id='1' \
             name='status-for-everyone' value='true'/></cluster_property_set></crm_config><nodes><node id='1'>\
             <instance_attributes id='n'/></node></nodes><resources><group id='g'><primitive id='p'>\
             <instance_attributes id='i'><nvpair id='x' name='passwd' value='hush'/></instance_attributes>\
             <meta_attributes id='m'/><operations><op id='o1'><instance_attributes id='oi'/></op></operations>\
             </primitive></group></resources><acls/><alerts><alert id='a'/></alerts></configuration><status/></cib>",
        )
        .unwrap();
        assert!(is_open(&cib) && !is_open(&parse("<cib/>").unwrap()));
        let shown = public(&cib).to_string();
        assert!(!shown.contains("hush") && !shown.contains("\"oi\"") && !shown.contains("alert"));
        assert!(shown.contains("\"m\"") && shown.contains("\"n\"") && shown.contains("<status"));
    }

    #[tokio::test]
    async fn a_remote_node_is_subject_to_the_lists_even_if_it_is_called_root() {
        let mut request = Request::new(());
        request.extensions_mut().insert(RemoteNode("root".into()));
        let caller = Gate::new().caller(Origin::of(&request)).await.unwrap();
        assert!(caller.is_member() && !caller.is_exempt());
        let cib = |enabled: bool| {
            parse(&format!(
                "<cib><configuration><crm_config><cluster_property_set id='o'><nvpair id='a' \
                 name='enable-acl' value='{enabled}'/></cluster_property_set></crm_config></configuration></cib>"
            ))
            .unwrap()
        };
        assert!(caller.policy(&cib(false)).is_none());
        assert!(caller.policy(&cib(true)).unwrap().visible(&cib(true)).is_none());
    }

    #[test]
    fn root_and_the_cluster_are_exempt_and_strangers_are_no_members() {
        let of = |name: &str| Caller::look_up(User::from_name(name).ok().flatten(), name.into());
        assert!(of("root").is_exempt());
        let nobody = of("no such user");
        assert!(!nobody.is_exempt() && !nobody.is_member());
        assert_eq!(nobody.name, "no such user");
        let member = Caller { groups: vec![GROUP.into()], ..nobody };
        assert!(member.is_member() && !member.is_exempt());
    }
}
