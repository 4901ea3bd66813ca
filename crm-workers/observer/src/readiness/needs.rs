//! What a resource needs, as far as its agent's name, its parameters or its systemd unit tell. Only the jobs touch the machine.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crm_api::observation::{Need, Outcome};
use crm_client::describe::agent_name;
use crm_client::notifications::is_executable;
use crm_client::paths;
use crm_core::acl::{READINESS_COMMAND, defined_values};
use crm_core::agents::{Check, Facts, Manages};
use crm_core::cib::Element;
use crm_core::scheduler::model::{Cluster, RscIx, View as _};
use crm_lrm::operation::AgentName;
use crm_lrm::systemd::{Load, UnitDefinition};
use crm_lrm::{Catalog, secrets};
use resource_agents::interface::{self, Carrier};
use resource_agents::mysql::identity::DEFAULT_PID_FILE;
use resource_agents::mysql::options::Options;
use resource_agents::mysql::places;

use super::binding::Binding;
use super::host::{Finding, Host};
use super::jobs::Job;
use super::mysql::{self, Database};
use super::units::{self, Answer, Units};
use super::web_server::{DEBIAN_VARIABLES, Kind, WebServer};
use super::{address_lists, binding, fstab, may_differ, routes};

pub type Params = BTreeMap<String, String>;

/// The parameters by which agents usually name a configuration file, a program and a user.
const FILES: [&str; 7] =
    ["config", "configfile", "config_file", "conffile", "conf", "cfgfile", "configuration"];
const PROGRAMS: [&str; 5] = ["binary", "binfile", "binpath", "httpd", "pgctl"];
const USERS: [&str; 2] = ["user", "pgdba"];

pub struct Survey<'a> {
    cluster: &'a Cluster,
    /// The resources that an order constraint may start before each resource.
    orders: BTreeMap<&'a str, BTreeSet<&'a str>>,
    /// The check commands that may be run.
    commands: BTreeSet<&'a str>,
    catalog: Arc<Catalog>,
    units: &'a Units,
    manages_routes: bool,
    /// The service addresses of each promotable clone.
    primary_addresses: BTreeMap<&'a str, Vec<IpAddr>>,
}

impl<'a> Survey<'a> {
    pub fn new(
        cib: &'a Element,
        cluster: &'a Cluster,
        catalog: Arc<Catalog>,
        units: &'a Units,
    ) -> Survey<'a> {
        let manages_routes =
            cluster.all_resources().any(|rsc| &*cluster[rsc].agent.kind == "Route");
        Survey {
            cluster,
            orders: orders(cib),
            commands: defined_values(cib, READINESS_COMMAND),
            catalog,
            units,
            manages_routes,
            primary_addresses: binding::primary_addresses(cib, cluster),
        }
    }

    pub fn of(&self, rsc: RscIx, params: &Params) -> Vec<Job> {
        let resource = &self.cluster[rsc];
        let mut jobs = if units::is_unit(&self.catalog, &resource.agent) {
            self.unit(rsc)
        } else {
            vec![self.agent(rsc)]
        };

        if units::is_redirected_script(&self.catalog, &resource.agent)
            && let Answer::Defined(unit) = self.units.get(&resource.agent.kind)
        {
            jobs.extend(self.blind_spot(unit));
        }
        if params.values().any(|value| value == secrets::REFERENCE) {
            jobs.push(stored_secrets(&resource.xml_id, params));
        }
        if &*resource.agent.class == "ocf" {
            jobs.extend(self.parameters(rsc, params));
        }
        jobs.extend(
            resource
                .meta
                .get(READINESS_COMMAND)
                .filter(|line| !line.is_empty())
                .map(|line| self.own_check(line)),
        );
        jobs
    }

    /// Whether a resource follows one that may create interfaces, mounts or files for it.
    pub fn may_be_prepared(&self, rsc: RscIx) -> bool {
        self.predecessors(rsc).iter().any(|agent| agent.may_prepare)
    }

    /// The agents of the resources that start before this one.
    fn predecessors(&self, rsc: RscIx) -> Vec<&'static Facts> {
        let cluster = self.cluster;
        let group = cluster[rsc].parent.filter(|&parent| cluster[parent].group_data().is_some());
        let members = group.into_iter().flat_map(|group| &cluster[group].children);
        let earlier = members.copied().take_while(|member| *member != rsc);

        let owners = std::iter::successors(Some(rsc), |&inner| cluster[inner].parent);
        let ids = owners.filter_map(|owner| self.orders.get(&*cluster[owner].xml_id)).flatten();
        let ordered =
            ids.filter_map(|id| cluster.resource(id)).flat_map(|first| cluster.leaves(first));
        earlier.chain(ordered).map(|leaf| Facts::of(&cluster[leaf].agent)).collect()
    }

    fn is_cloned(&self, rsc: RscIx) -> bool {
        self.cluster[self.cluster.top_of(rsc)].clone_data().is_some()
    }

    fn own_check(&self, command: &str) -> Job {
        if !self.commands.contains(command) {
            let reason = "it is not run, because it is not the value of an nvpair with that name";
            return Job::found(Finding::unknown(Need::Resource, READINESS_COMMAND, reason));
        }
        let owned = command.to_string();
        Job::new(Need::Test, command, move |host| host.own_check(&owned))
    }

    fn agent(&self, rsc: RscIx) -> Job {
        let name = agent_name(&self.cluster[rsc].agent);
        let catalog = Arc::clone(&self.catalog);

        Job::new(Need::Agent, &name.clone(), move |host| {
            let agent = AgentName::parse(&name).and_then(|name| catalog.resolve(&name).ok());
            let file = agent.as_ref().filter(|agent| !agent.built_in).map(|agent| &agent.program);

            if file.is_none_or(|file| host.can_reach(Need::Agent, &name, file)) {
                let is_installed = agent.is_some() && file.is_none_or(|file| is_executable(file));
                host.found.push(installed(&name, is_installed));
            }
        })
    }

    fn unit(&self, rsc: RscIx) -> Vec<Job> {
        let resource = &self.cluster[rsc];
        let name = agent_name(&resource.agent);
        let only = |finding| vec![Job::found(finding)];
        let unusable = |reason| only(Finding::new(Need::Program, &name, Outcome::Failed(reason)));

        let unit = match self.units.get(&resource.agent.kind) {
            Answer::Defined(unit) => unit,
            Answer::Impossible => return only(installed(&name, false)),
            Answer::Failed(reason) => return only(Finding::unknown(Need::Agent, &name, reason)),
        };
        match &unit.load {
            Load::NotFound => only(installed(&name, false)),
            Load::RefusesJobs => {
                unusable(format!("{} is masked, or refuses a manual start", unit.id))
            }
            Load::Invalid(reason) => unusable(format!("systemd cannot load {}: {reason}", unit.id)),
            Load::Usable => {
                let mut jobs = only(installed(&name, true));
                jobs.extend(units::missing_requirements(unit).map(Job::found));
                jobs.extend(self.blind_spot(unit));
                if let Some(service) = &unit.service {
                    jobs.extend(units::service_jobs(
                        &resource.xml_id,
                        &unit.id,
                        &unit.files,
                        service,
                        !self.is_cloned(rsc),
                    ));

                    let follows_volume = self
                        .predecessors(rsc)
                        .iter()
                        .any(|agent| agent.manages == Manages::FileSystem);
                    let owner = units::service_owner(&unit.id, service, follows_volume);
                    jobs.extend(owner.filter(|_| !self.is_cloned(rsc)));
                }
                jobs
            }
        }
    }

    fn blind_spot(&self, unit: &UnitDefinition) -> Option<Job> {
        let reason = self.units.blind_spot(unit)?;
        let subject = format!("the monitoring of {}", unit.id);
        Some(Job::found(Finding::unknown(Need::Resource, &subject, &reason)))
    }

    fn parameters(&self, rsc: RscIx, params: &Params) -> Vec<Job> {
        let id = &*self.cluster[rsc].xml_id;
        let get = |name| parameter(params, name);

        match Facts::of(&self.cluster[rsc].agent).check {
            Check::Interface => {
                [address(id, params)].into_iter().chain(self.default_route(rsc, params)).collect()
            }
            // The instances of a clone do not take over from each other.
            Check::AddressLists if self.is_cloned(rsc) || may_differ(self.cluster, rsc) => {
                Vec::new()
            }
            Check::AddressLists => {
                vec![Job::found(address_lists::compare(self.cluster, rsc, params))]
            }
            Check::Mount => self.file_system(rsc, params),
            Check::Drbd => {
                let config = PathBuf::from(get("drbdconf").unwrap_or("/etc/drbd.conf"));
                let subject = format!("the configuration {}", config.display());
                let files = Job::new(Need::Resource, &subject, move |host| {
                    _ = host.configuration(&config, |_| true)
                });
                vec![Job::program("drbdadm"), files]
            }
            Check::Nginx => vec![web_server(id, Kind::Nginx, params)],
            Check::Apache => vec![web_server(id, Kind::Apache, params)],
            Check::MySql => {
                let user = get("user").unwrap_or("mysql");
                let data = get("datadir").unwrap_or("/var/lib/mysql");
                let additional = get("additional_parameters").unwrap_or_default();
                let arguments = format!("--datadir={data} {additional}");
                let pid_file = get("pid").unwrap_or(DEFAULT_PID_FILE);
                let rival = foreign_mysql(pid_file, arguments.clone());

                let top = &self.cluster[self.cluster.top_of(rsc)].xml_id;
                let addresses = self.primary_addresses.get(&**top).cloned().unwrap_or_default();
                let binding = Binding { addresses, arguments: additional.into() };

                let database = Database {
                    id: id.into(),
                    binary: get("binary").map(String::from),
                    config: get("config").map(String::from),
                    moving: (!self.is_cloned(rsc)).then_some(arguments),
                    is_unprivileged: false,
                    binding,
                };
                let owner = Job::owner(id, user, vec![data.into()]);
                vec![Job::user(user), owner, Job::mysql(database), rival]
            }
            Check::UsualParameters => usual_parameters(id, params),
        }
    }

    /// None if the cluster manages routes, because the active node may then have more than a standby.
    fn default_route(&self, rsc: RscIx, params: &Params) -> Option<Job> {
        let ip: IpAddr = parameter(params, "ip")?.parse().ok()?;
        let is_comparable = !self.manages_routes
            && !may_differ(self.cluster, rsc)
            && parameter(params, "network_namespace").is_none();
        is_comparable.then(|| routes::default_route(ip))
    }

    fn file_system(&self, rsc: RscIx, params: &Params) -> Vec<Job> {
        let mut jobs = Vec::new();
        if let Some(device) = parameter(params, "device") {
            // A logical volume or a DRBD device appears only when its own resource starts.
            let may_make = |agent: &&Facts| agent.may_prepare || agent.manages == Manages::Drbd;
            let is_made = self.predecessors(rsc).iter().any(may_make);
            jobs.push(block_device(device, is_made));
        }

        // A cloned file system is mounted on every node anyway.
        if let Some(directory) = parameter(params, "directory").filter(|_| !self.is_cloned(rsc)) {
            let owned = directory.to_string();
            jobs.push(Job::new(Need::File, &fstab::subject(directory), move |host| {
                host.mount_point(&owned, fstab::PATH)
            }));
        }
        jobs
    }
}

fn orders(cib: &Element) -> BTreeMap<&str, BTreeSet<&str>> {
    let mut orders: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    let constraints = cib.at(&["configuration", "constraints"]).into_iter();

    for order in constraints.flat_map(|section| section.children_named("rsc_order")) {
        let pair = ["first", "then"].into_iter().filter_map(|name| order.attr(name));
        let listed = order.descendants().filter(|element| element.name() == "resource_ref");
        let ids: Vec<&str> = pair.chain(listed.filter_map(Element::id)).collect();

        for (position, id) in ids.iter().enumerate() {
            orders.entry(id).or_default().extend(&ids[..position]);
        }
    }
    orders
}

pub fn parameter<'p>(params: &'p Params, name: &str) -> Option<&'p str> {
    params
        .get(name)
        .map(String::as_str)
        .filter(|value| !value.is_empty() && *value != secrets::REFERENCE)
}

fn installed(agent: &str, is_installed: bool) -> Finding {
    let outcome = match is_installed {
        true => Outcome::Present(String::new()),
        false => Outcome::Absent(format!("{agent} is not installed or not executable")),
    };
    Finding::new(Need::Agent, agent, outcome)
}

fn stored_secrets(id: &str, params: &Params) -> Job {
    let owned = id.to_string();
    let params = params.clone();

    Job::new(Need::Secret, id, move |host| {
        let outcome = match secrets::resolve(&paths::secrets(), &owned, &params) {
            Ok(_) => Outcome::Present(String::new()),
            Err(error) => Outcome::Failed(error.to_string()),
        };
        host.add(Need::Secret, &owned, outcome);
    })
}

fn foreign_mysql(pid_file: &str, arguments: String) -> Job {
    let pid_file = PathBuf::from(pid_file);
    Job::new(Need::Resource, &mysql::pid_file_subject(&pid_file), move |host| {
        host.foreign_mysql(&pid_file, places::data_directory(&Options(arguments)));
    })
}

fn block_device(device: &str, is_made: bool) -> Job {
    if !device.starts_with("/dev/") {
        return Job::skipped(Need::Disk, device, "only a path below /dev is checked");
    }
    if is_made || device.starts_with("/dev/drbd") {
        return Job::skipped(Need::Disk, device, "it may appear only when another resource starts");
    }

    let owned = device.to_string();
    Job::new(Need::Disk, device, move |host| {
        let reason = format!("the device {owned} does not exist");
        host.expect(Need::Disk, &owned, Path::new(&owned).exists(), reason);
    })
}

fn address(id: &str, params: &Params) -> Job {
    let ip = parameter(params, "ip").and_then(|text| text.parse().ok());
    let Some(ip) = ip.filter(|_| parameter(params, "network_namespace").is_none()) else {
        return Job::skipped(
            Need::Interface,
            id,
            "only a literal address in the host's network namespace is checked",
        );
    };
    let nic = parameter(params, "nic").map(String::from);
    let subject = nic.clone().unwrap_or_else(|| format!("{ip}"));

    Job::new(Need::Interface, &subject.clone(), move |host: &mut Host<'_>| {
        let outcome = match interface::carrier(ip, nic.as_deref()) {
            Ok(Carrier::Present) => Outcome::Present(String::new()),
            Ok(Carrier::Lost(name)) => {
                Outcome::Failed(format!("the interface {name} has no carrier"))
            }
            Ok(Carrier::SetDown(name)) => Outcome::Failed(format!("the interface {name} is down")),
            Ok(Carrier::NoInterface) if !host.may_be_prepared => Outcome::Absent(match nic {
                Some(name) => format!("the interface {name} does not exist"),
                None => format!("no interface is in the network of {ip}"),
            }),
            Ok(Carrier::Disabled | Carrier::NoInterface) => {
                return host.skip(
                    Need::Interface,
                    &subject,
                    "it may be set up only when the service starts",
                );
            }
            Err(error) => return host.give_up(Need::Interface, &subject, &error.to_string()),
        };
        host.add(Need::Interface, &subject, outcome);
    })
}

/// The server of the agent `nginx` or `apache`.
fn web_server(id: &str, kind: Kind, params: &Params) -> Job {
    let get = |name| parameter(params, name);
    let usual = if kind == Kind::Apache { vec!["apache2", "httpd"] } else { vec!["nginx"] };
    let programs = get("httpd").map_or(usual, |program| vec![program]);

    let mut arguments = Vec::from_iter(get("options").unwrap_or_default().split_whitespace());
    let config = get("configfile");
    arguments.extend(config.into_iter().flat_map(|path| [kind.config_option(), path]));

    let owned = |words: Vec<&str>| words.into_iter().map(String::from).collect();
    let mut server = WebServer::new(kind, owned(programs), owned(arguments));
    if kind == Kind::Apache {
        server.arguments.push("-DSTATUS".into());
        server.scripts = Some(get("envfiles").unwrap_or(DEBIAN_VARIABLES).into());

        let directory = config.and_then(|path| Path::new(path).parent()?.to_str());
        server.variables.extend(directory.map(|path| ("APACHE_CONFDIR".into(), path.into())));
    }
    Job::new(Need::Resource, &format!("the configuration of {id}"), move |host| {
        host.web_server(&server)
    })
}

/// For an agent of which nothing else is known.
fn usual_parameters(id: &str, params: &Params) -> Vec<Job> {
    let paths = |names: &'static [&str]| {
        names
            .iter()
            .filter_map(|name| parameter(params, name))
            .filter(|value| value.starts_with('/'))
    };

    let mut jobs = Vec::from_iter(paths(&PROGRAMS).map(Job::program));
    for name in paths(&FILES) {
        let path = PathBuf::from(name);
        jobs.push(Job::new(Need::File, name, move |host| _ = host.file(&path, |_| true)));
    }
    for user in USERS.into_iter().filter_map(|name| parameter(params, name)) {
        jobs.push(Job::user(user));
        jobs.push(Job::owner(id, user, params.values().map(PathBuf::from).collect()));
    }
    jobs
}
