//! What a resource needs, as far as its agent's name, its parameters or its systemd unit tell.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use crm_api::observation::{Check, Need, Outcome};
use crm_client::describe::agent_name;
use crm_client::notifications::is_executable;
use crm_client::paths;
use crm_core::cib::Element;
use crm_core::scheduler::model::{Cluster, RscIx, View as _};
use crm_lrm::agents::Interface;
use crm_lrm::operation::AgentName;
use crm_lrm::systemd::{ServiceDefinition, Systemd, SystemdError, SystemdPlaces};
use crm_lrm::{Catalog, secrets};
use resource_agents::interface::{self, Carrier};
use tokio::runtime::Runtime;

use super::fstab;
use super::host::Host;

type Params = BTreeMap<String, String>;

/// The parameters by which agents usually name a configuration file, a program and a user.
const FILES: [&str; 7] =
    ["config", "configfile", "config_file", "conffile", "conf", "cfgfile", "configuration"];
const PROGRAMS: [&str; 5] = ["binary", "binfile", "binpath", "httpd", "pgctl"];
const USERS: [&str; 2] = ["user", "pgdba"];
/// Agents that create no network interface for a later resource.
const WITHOUT_INTERFACES: [&str; 9] =
    ["IPaddr2", "IPaddr", "Filesystem", "drbd", "mysql", "mariadb", "nginx", "apache", "ipvs"];
const SYSTEMD_TIMEOUT: Duration = Duration::from_secs(5);

pub struct Survey<'a> {
    cluster: &'a Cluster,
    /// The resources that an order constraint may start before each resource.
    orders: BTreeMap<&'a str, BTreeSet<&'a str>>,
    catalog: Catalog,
    host: Host<'a>,
    /// None once it has not answered.
    systemd: Option<Systemd>,
    runtime: Runtime,
}

impl<'a> Survey<'a> {
    pub fn new(
        cib: &'a Element,
        cluster: &'a Cluster,
        catalog: Catalog,
        host: Host<'a>,
    ) -> std::io::Result<Survey<'a>> {
        let mut orders: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for order in cib
            .at(&["configuration", "constraints"])
            .into_iter()
            .flat_map(|it| it.children_named("rsc_order"))
        {
            let listed = order
                .descendants()
                .filter(|it| it.name() == "resource_ref")
                .filter_map(Element::id);
            let ids: Vec<&str> = ["first", "then"]
                .into_iter()
                .filter_map(|name| order.attr(name))
                .chain(listed)
                .collect();
            ids.iter()
                .enumerate()
                .for_each(|(at, id)| orders.entry(id).or_default().extend(&ids[..at]));
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        Ok(Survey {
            cluster,
            orders,
            catalog,
            host,
            systemd: Some(Systemd::new(SystemdPlaces::default())),
            runtime,
        })
    }

    pub fn of(&mut self, rsc: RscIx, params: &Params) -> Vec<Check> {
        let resource = &self.cluster[rsc];
        if let Err(error) = secrets::resolve(&paths::secrets(), &resource.xml_id, params) {
            self.host.add(Need::Secret, &resource.xml_id, Outcome::Failed(error.to_string()));
        }
        let name = agent_name(&resource.agent);
        match AgentName::parse(&name).and_then(|it| self.catalog.resolve(&it).ok()) {
            Some(agent) if agent.interface == Interface::Systemd => self.unit(rsc, &name),
            Some(agent) if !agent.built_in && !self.host.storage.is_local(&agent.program) => {}
            agent => {
                self.agent(&name, agent.is_some_and(|it| it.built_in || is_executable(&it.program)))
            }
        }
        if &*resource.agent.class == "ocf" {
            self.parameters(rsc, params);
        }
        std::mem::take(&mut self.host.found)
    }

    fn agent(&mut self, name: &str, is_installed: bool) {
        self.host.expect(
            Need::Agent,
            name,
            is_installed,
            format!("{name} is not installed or not executable"),
        );
    }

    /// The agent types of the resources that start before this one, and may prepare something for it.
    fn predecessors(&self, rsc: RscIx) -> Vec<&'a str> {
        let cluster = self.cluster;
        let group = cluster[rsc].parent.filter(|&it| cluster[it].group_data().is_some());
        let members = group
            .into_iter()
            .flat_map(|it| &cluster[it].children)
            .copied()
            .take_while(|it| *it != rsc);
        let owners = std::iter::successors(Some(rsc), |&it| cluster[it].parent);
        let ids = owners.filter_map(|it| self.orders.get(&*cluster[it].xml_id)).flatten();
        let ordered = ids.filter_map(|id| cluster.resource(id)).flat_map(|it| cluster.leaves(it));
        members.chain(ordered).map(|it| &*cluster[it].agent.kind).collect()
    }

    fn parameters(&mut self, rsc: RscIx, params: &Params) {
        let get = |name: &str| {
            params
                .get(name)
                .map(String::as_str)
                .filter(|it| !it.is_empty() && *it != secrets::REFERENCE)
        };
        match &*self.cluster[rsc].agent.kind {
            "IPaddr2" | "IPaddr" if get("network_namespace").is_none() => {
                self.address(rsc, get("ip"), get("nic"))
            }
            "Filesystem" => {
                // A volume or a DRBD device appears only when its own resource starts.
                let device = get("device")
                    .filter(|it| it.starts_with("/dev/") && !it.starts_with("/dev/drbd"));
                if let Some(device) = device.filter(|_| self.predecessors(rsc).is_empty()) {
                    self.host.expect(
                        Need::Disk,
                        device,
                        Path::new(device).exists(),
                        format!("the device {device} does not exist"),
                    );
                }

                // A cloned file system is mounted on every node anyway.
                if let Some(directory) =
                    get("directory").filter(|_| self.id_unless_cloned(rsc).is_some())
                {
                    self.mount_point(directory);
                }
            }
            "drbd" => self.server(&["drbdadm"], get("drbdconf").unwrap_or("/etc/drbd.conf")),
            "nginx" => self.host.nginx(
                get("httpd").unwrap_or("nginx"),
                get("configfile").unwrap_or("/etc/nginx/nginx.conf"),
            ),
            "apache" => self.server(
                &get("httpd").map_or(vec!["apache2", "httpd"], |it| vec![it]),
                get("configfile").unwrap_or(apache_configuration()),
            ),
            "mysql" | "mariadb" => {
                let data = get("datadir").unwrap_or("/var/lib/mysql");
                let is_shared = self.host.storage.is_managed(Path::new(data));
                self.host.user(get("user").unwrap_or("mysql"), is_shared);

                let additional = get("additional_parameters").unwrap_or_default();
                let line = format!("--datadir={data} {additional}");
                let moving = self.id_unless_cloned(rsc).zip(Some(line.as_str()));
                self.host.mysql(get("binary"), get("config"), moving);
            }
            _ => {
                let paths = |names: &'static [&str]| {
                    names.iter().filter_map(|name| get(name)).filter(|it| it.starts_with('/'))
                };
                paths(&FILES).for_each(|path| drop(self.host.file(Path::new(path), |_| true)));
                paths(&PROGRAMS).for_each(|path| drop(self.host.program(&[path])));
                let is_shared =
                    params.values().any(|it| self.host.storage.is_managed(Path::new(it)));
                USERS.into_iter().filter_map(get).for_each(|name| self.host.user(name, is_shared));
            }
        }
    }

    fn id_unless_cloned(&self, rsc: RscIx) -> Option<&'a str> {
        let cluster = self.cluster;
        cluster[cluster.top_of(rsc)].clone_data().is_none().then_some(&*cluster[rsc].xml_id)
    }

    fn mount_point(&mut self, directory: &str) {
        let Ok(table) = std::fs::read_to_string(fstab::PATH) else { return };

        if fstab::mounts_at_boot(&table, directory) {
            let reason = format!(
                "{} mounts {directory} at boot, outside the cluster's control; its line needs the option noauto",
                fstab::PATH
            );
            self.host.add(
                Need::File,
                &format!("the mount point {directory}"),
                Outcome::Failed(reason),
            );
        }
    }

    fn server(&mut self, programs: &[&str], configuration: &str) {
        self.host.program(programs);
        self.host.configuration(Path::new(configuration), |_| true);
    }

    fn address(&mut self, rsc: RscIx, ip: Option<&str>, nic: Option<&str>) {
        let is_prepared =
            self.predecessors(rsc).iter().any(|kind| !WITHOUT_INTERFACES.contains(kind));
        let Some(ip) = ip.and_then(|it| it.parse().ok()) else { return };
        let subject = nic.map_or_else(|| format!("{ip}"), String::from);
        let outcome = match interface::carrier(ip, nic) {
            Ok(Carrier::Present) => Outcome::Present(String::new()),
            Ok(Carrier::Lost(name)) => {
                Outcome::Failed(format!("the interface {name} has no carrier"))
            }
            Ok(Carrier::NoInterface) if !is_prepared => Outcome::Absent(match nic {
                Some(name) => format!("the interface {name} does not exist"),
                None => format!("no interface is in the network of {ip}"),
            }),
            // The agent sets it up.
            Ok(Carrier::Disabled | Carrier::NoInterface) | Err(_) => return,
        };
        self.host.add(Need::Interface, &subject, outcome);
    }

    fn unit(&mut self, rsc: RscIx, name: &str) {
        let Some(systemd) = &self.systemd else { return };
        let kind = &self.cluster[rsc].agent.kind;
        let ask = async {
            Ok((
                systemd.settings(kind).await?,
                systemd.definition(kind).await.ok().and_then(|unit| unit.service),
            ))
        };
        match self.runtime.block_on(async { tokio::time::timeout(SYSTEMD_TIMEOUT, ask).await }) {
            Ok(Ok((Some(settings), _))) if settings.refuses_jobs => {
                self.host.add(
                    Need::Program,
                    name,
                    Outcome::Failed(format!(
                        "{} is masked, or refuses a manual start",
                        settings.id
                    )),
                );
            }
            Ok(Ok((Some(_), command))) => {
                self.agent(name, true);
                command.into_iter().for_each(|command| self.command(rsc, &command));
            }
            Ok(Ok((None, _)) | Err(SystemdError::NotFound(_))) => self.agent(name, false),
            Ok(Err(_)) | Err(_) => self.systemd = None,
        }
    }

    fn command(
        &mut self,
        rsc: RscIx,
        ServiceDefinition { program, arguments, user, .. }: &ServiceDefinition,
    ) {
        let option = |flag: &str| {
            arguments
                .iter()
                .skip_while(|it| *it != flag)
                .nth(1)
                .map(String::as_str)
                .filter(|it| it.starts_with('/'))
        };
        let mut owns_shared_files = false;
        match program.rsplit('/').next().unwrap_or_default() {
            "nginx" => self.host.nginx(program, option("-c").unwrap_or("/etc/nginx/nginx.conf")),
            "haproxy" => {
                self.server(&[program], option("-f").unwrap_or("/etc/haproxy/haproxy.cfg"))
            }
            "apachectl" | "httpd" => {
                self.server(&[program], option("-f").unwrap_or(apache_configuration()))
            }
            // Some releases of MariaDB's unit start the server through a shell.
            _ if user.as_deref() == Some("mysql")
                && arguments
                    .iter()
                    .any(|it| it.contains("/mariadbd") || it.contains("/mysqld")) =>
            {
                owns_shared_files = self.host.storage.is_managed(Path::new("/var/lib/mysql"));
                let config = arguments.iter().find_map(|it| it.strip_prefix("--defaults-file="));
                let options = arguments.iter().filter(|word| word.starts_with("--"));
                let line = Vec::from_iter(options.map(String::as_str)).join(" ");
                let moving = self.id_unless_cloned(rsc).zip(Some(line.as_str()));
                self.host.mysql(
                    Some(program.as_str()).filter(|path| !path.ends_with("/sh")),
                    config,
                    moving,
                );
            }
            _ => drop(self.host.program(&[program])),
        }
        user.iter().for_each(|name| self.host.user(name, owns_shared_files));
    }
}

fn apache_configuration() -> &'static str {
    if Path::new("/etc/debian_version").exists() {
        "/etc/apache2/apache2.conf"
    } else {
        "/etc/httpd/conf/httpd.conf"
    }
}
