//! The servers that rgmanager's agents start. Its defaults and those of today's agents differ, so every value that
//! decides which data a server uses is written out.

use super::agents::Translation;
use super::options;
use super::tree::Resource;
use crate::Machine;
use crate::account::Concern;

/// Options that only `mysqld_safe` understands.
const WRAPPER_OPTIONS: &[&str] =
    &["ledir", "mysqld", "mysqld-version", "nice", "timezone", "malloc-lib", "core-file-size"];

/// A server, and what rgmanager's agent learned from its service.
pub struct Server<'r, 'a, 'i> {
    pub resource: &'r Resource<'a, 'i>,
    /// The addresses of the service, without prefix lengths.
    pub addresses: Vec<&'a str>,
    pub machine: &'r dyn Machine,
}

impl<'a> Server<'_, 'a, '_> {
    /// Returns whether the resource is one of these servers.
    pub fn translate(&self, it: &mut Translation) -> bool {
        it.primitive.agent = match self.resource.kind() {
            "mysql" => self.mysql(it),
            "postgres-8" => self.postgres(it),
            "apache" => self.apache(it),
            "named" => self.named(it),
            "openldap" => self.openldap(it),
            "tomcat-5" => self.init_script(it, "lsb:tomcat5", "/etc/tomcat5/tomcat5.conf"),
            "tomcat-6" => self.init_script(it, "lsb:tomcat6", "/etc/tomcat6/tomcat6.conf"),
            "samba" | "smb" => self.init_script(it, "lsb:smb", "/etc/samba/smb.conf"),
            _ => return false,
        }
        .into();
        true
    }

    fn words(&self, attribute: &'static str) -> Vec<&'a str> {
        self.resource.get(attribute).unwrap_or_default().split_whitespace().collect()
    }

    /// By this file the agent recognizes a server that rgmanager has started.
    fn pid_file(&self) -> String {
        let (kind, name) = (self.resource.kind(), self.resource.name());
        format!("/var/run/cluster/{kind}/{kind}:{name}.pid")
    }

    fn listens_as_configured(&self, it: &mut Translation, file: &str) {
        let text = format!(
            "rgmanager made the server listen only on the service's addresses; now {file} decides, so make sure that \
             it includes them, and that no two servers on one node share a port"
        );
        it.matters(Concern::Behaviour, text);
    }

    fn is_not_adopted(&self, it: &mut Translation) {
        let text = "a server that rgmanager has started is not recognized; stop it before the cluster takes over";
        it.matters(Concern::Behaviour, text);
    }

    fn mysql(&self, it: &mut Translation) -> &'static str {
        let file = self.resource.get("config_file").unwrap_or("/etc/my.cnf");
        let mut words = self.words("mysqld_options");
        let read = options::of_mysql(file, self.machine);
        let configured = read.clone().unwrap_or_default();
        let mut setting = |name: &str, aliases: &[&str]| {
            options::take(&mut words, aliases).or_else(|| configured.get(name).map(str::to_owned))
        };
        let data = setting("datadir", &["--datadir", "-h"]);
        let socket = setting("socket", &["--socket"]);
        let user = setting("user", &["--user", "-u"]);
        let log = setting("log-error", &["--log-error", "--log_error"]);
        let pid = options::take(&mut words, &["--pid-file", "--pid_file"]);
        if let Err(unread) = &read {
            let text = format!(
                "{unread} cannot be read here, so the server's data directory, socket and user are not known; import \
                 on a node that has it, or set the parameters datadir, socket and user"
            );
            it.matters(if data.is_none() { Concern::Data } else { Concern::Behaviour }, text);
        }
        // Without a setting, the server uses what its distribution has compiled in.
        let directory = data.unwrap_or_else(|| "/var/lib/mysql".into());
        let socket = socket.or_else(|| {
            self.machine.read("/etc/redhat-release").map(|_| "/var/lib/mysql/mysql.sock".into())
        });
        let absolute = |path: String| match path.starts_with('/') {
            true => path,
            false => format!("{}/{path}", directory.trim_end_matches('/')),
        };
        let needs_wrapper = WRAPPER_OPTIONS.iter().any(|name| {
            let option = format!("--{name}=");
            configured.get(name).is_some() || words.iter().any(|word| word.starts_with(&option))
        });
        let address = self.resource.get("listen_address").or(self.addresses.first().copied());
        let bind = address.map(|address| format!("--bind-address={address}"));
        let additional: Vec<&str> = bind.as_deref().into_iter().chain(words).collect();
        let params = &mut it.primitive.params;
        params.set("config", file);
        params.set("datadir", &directory);
        params.set_some("socket", socket.map(absolute));
        params.set_some("user", user);
        params.set_some("log", log.map(absolute));
        params.set("pid", pid.map_or_else(|| self.pid_file(), absolute));
        params.set_some("binary", needs_wrapper.then_some("/usr/bin/mysqld_safe"));
        params.set_some("additional_parameters", Some(additional.join(" ")));
        "ocf:crm:mysql"
    }

    fn postgres(&self, it: &mut Translation) -> &'static str {
        let get = |name| self.resource.get(name);
        let file = get("config_file").unwrap_or("/var/lib/pgsql/data/postgresql.conf");
        let given = get("postmaster_options").unwrap_or("-D /var/lib/pgsql/data");
        let mut words: Vec<&str> = given.split_whitespace().collect();
        let text = self.machine.read(file);
        let configured = |name| options::of_postgres(text.as_deref()?, name).map(str::to_owned);
        // With a configuration file of its own, data_directory overrides -D.
        let data = configured("data_directory").or(options::take(&mut words, &["-D"]));
        let port = options::take(&mut words, &["-p", "--port"]);
        if data.is_none() {
            let text = format!(
                "neither postmaster_options nor {file} on this host names the data directory; set the parameter pgdata"
            );
            it.matters(Concern::Data, text);
        }
        if text.is_none() && port.is_none() {
            it.changes(format!("{file} cannot be read here; if its port is not 5432, set pgport"));
        }
        let mut start = Vec::new();
        if !self.addresses.is_empty() {
            start.push(format!("-c listen_addresses={}", self.addresses.join(",")));
        }
        start.extend(port.iter().map(|port| format!("-p {port}")));
        start.extend(words.into_iter().map(str::to_owned));
        let params = &mut it.primitive.params;
        params.set("config", file);
        params.set_some("pgdata", data);
        params.set("pgdba", get("postmaster_user").unwrap_or("postgres"));
        params.set_some("pgport", port.or_else(|| configured("port")));
        params.set_some("start_opt", Some(start.join(" ")));
        it.changes(
            "the monitor also logs in through the local socket, which pg_hba.conf must allow",
        );
        "ocf:heartbeat:pgsql"
    }

    fn apache(&self, it: &mut Translation) -> &'static str {
        let get = |name| self.resource.get(name);
        let root = get("server_root").unwrap_or("/etc/httpd").trim_end_matches('/');
        let file = get("config_file").unwrap_or("conf/httpd.conf");
        let file = if file.starts_with('/') { file.to_owned() } else { format!("{root}/{file}") };
        // <IfDefine> sections may depend on the name. The agent splits its options at blanks.
        let name = Some(self.resource.name()).filter(|name| !name.contains(' '));
        let mut options = Vec::from_iter(name.map(|name| format!("-D{name}")));
        options.push(format!("-d {root}"));
        options.extend(get("httpd_options").map(str::to_owned));
        let params = &mut it.primitive.params;
        params.set("configfile", &file);
        params.set_some("httpd", get("httpd"));
        params.set("options", options.join(" "));
        params.set("pidfile", self.pid_file().replace(' ', "_"));
        params.set_some("fallback_address", self.addresses.first());
        self.listens_as_configured(it, &file);
        "ocf:crm:apache"
    }

    fn named(&self, it: &mut Translation) -> &'static str {
        let file = self.resource.get("config_file").unwrap_or("/etc/named.conf");
        let mut words = self.words("named_options");
        let params = &mut it.primitive.params;
        params.set("named_config", file);
        params.set("named_user", options::take(&mut words, &["-u"]).as_deref().unwrap_or("root"));
        params.set_some("named_rootdir", options::take(&mut words, &["-t"]));
        params.set("named_pidfile", self.pid_file().replace(' ', "_"));
        params.set_some("named_options", Some(words.join(" ")));
        let directory = self.resource.get("named_working_dir").unwrap_or("/var/named");
        let quoted = format!("\"{}", directory.trim_end_matches('/'));
        let is_set = |line: &str| line.contains("directory") && line.contains(&quoted);
        if !self.machine.read(file).is_some_and(|text| text.lines().any(is_set)) {
            let text = format!(
                "rgmanager took the zones from {directory}; make that the directory in {file}"
            );
            let is_usual = directory == "/var/named";
            it.matters(if is_usual { Concern::Behaviour } else { Concern::Data }, text);
        }
        it.changes("the monitor asks 127.0.0.1 for localhost; see monitor_ip and monitor_request");
        self.listens_as_configured(it, file);
        "ocf:heartbeat:named"
    }

    fn openldap(&self, it: &mut Translation) -> &'static str {
        let on_addresses = |url: &str| -> Vec<String> {
            let open = url.split_once(":///").map(|(scheme, rest)| (scheme, format!("/{rest}")));
            let any = url.split_once("://0:").map(|(scheme, rest)| (scheme, format!(":{rest}")));
            match open.or(any) {
                Some((scheme, rest)) if scheme != "ldapi" && !self.addresses.is_empty() => {
                    let host =
                        |ip: &str| if ip.contains(':') { format!("[{ip}]") } else { ip.into() };
                    self.addresses
                        .iter()
                        .map(|ip| format!("{scheme}://{}{rest}", host(ip)))
                        .collect()
                }
                _ => vec![url.to_owned()],
            }
        };
        let get = |name| self.resource.get(name);
        let urls = get("url_list").unwrap_or("ldap:///").split_whitespace();
        let params = &mut it.primitive.params;
        params.set("config", get("config_file").unwrap_or("/etc/openldap/slapd.conf"));
        params.set("services", urls.flat_map(on_addresses).collect::<Vec<_>>().join(" "));
        params.set_some("parameters", get("slapd_options"));
        self.is_not_adopted(it);
        "ocf:heartbeat:slapd"
    }

    /// A server that has only its init script, which reads the file `usual`.
    fn init_script(&self, it: &mut Translation, agent: &'static str, usual: &str) -> &'static str {
        let file = match self.resource.kind() {
            "smb" => format!("{usual}.{}", self.resource.name()),
            _ => self.resource.get("config_file").unwrap_or(usual).to_owned(),
        };
        if file != usual {
            let text = format!(
                "{agent} reads {usual}, not {file}, and would serve other data; copy the settings there on every node"
            );
            it.matters(Concern::Data, text);
        }
        if agent == "lsb:smb" {
            it.interval = 30;
            it.changes("nmbd is not started, and the NetBIOS name is that in smb.conf");
        }
        self.listens_as_configured(it, usual);
        self.is_not_adopted(it);
        agent
    }
}
