//! The readiness checks against the real servers: each passes a valid configuration, and fails a broken one.
//!
//! `CRM_MYSQL` lists the prefixes of MySQL installations, separated by colons. A test whose server is missing is ignored.

#![allow(clippy::unwrap_used, reason = "a test stops at the first failure")]

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use crm_api::observation::{Need, Order, Outcome, Output};
use crm_lrm::systemd::{self, Load, ServiceDefinition, UnitDefinition};
use crm_tests::harness::{self, Test};
use crm_tests::skip::{self, Skip};
use libtest_mimic::Arguments;
use tempfile::TempDir;

const NGINX: &str = "/usr/sbin/nginx";
const APACHE: &str = "/usr/sbin/apache2";
const APACHE_MODULE: &str = "/usr/lib/apache2/modules/mod_mpm_event.so";
const HAPROXY: &str = "/usr/sbin/haproxy";
const MARIADB: &str = "/usr/sbin/mariadbd";
const OPENSSL: &str = "/usr/bin/openssl";

fn main() -> ExitCode {
    let isolated = |name: &str, files: &'static [&str], test: fn()| {
        Test::asserting(name, || skip::files(files).and_then(|()| may_isolate()), move |()| test())
    };
    let tests = vec![
        isolated("nginx_rejects_mistakes", &[NGINX, OPENSSL], nginx_rejects_mistakes),
        isolated("nginx_has_no_side_effects", &[NGINX], nginx_has_no_side_effects),
        isolated("nginx_with_a_site_on_the_volume", &[NGINX], nginx_with_a_site_on_the_volume),
        isolated("apache", &[APACHE, APACHE_MODULE], apache),
        isolated("haproxy", &[HAPROXY], haproxy),
        Test::asserting("mariadb", || skip::files(&[MARIADB]), |()| mariadb()),
        Test::asserting(
            "mysql",
            || skip::variable("CRM_MYSQL", "the prefix of MySQL"),
            |prefixes| {
                std::env::split_paths(&prefixes).for_each(|prefix| mysql(&prefix));
            },
        ),
    ];
    harness::run(&Arguments::from_args(), tests)
}

fn may_isolate() -> Result<(), Skip> {
    skip::root()?;
    let status = Command::new("unshare").args(["--mount", "true"]).status();
    skip::unless(
        status.is_ok_and(|status| status.success()),
        "needs permission to create namespaces",
    )
}

/// A directory with a configuration, and the resources that use it. `DIR` in any text stands for that directory.
struct Site {
    directory: TempDir,
    resources: String,
    order: Order,
}

impl Site {
    fn new(resources: String) -> Site {
        // Nothing in /tmp is checked.
        Site {
            directory: tempfile::tempdir_in("/var/tmp").unwrap(),
            resources,
            order: Order::default(),
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn fill_in(&self, text: &str) -> String {
        text.replace("DIR", self.directory.path().to_str().unwrap())
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), self.fill_in(text) + "\n").unwrap();
    }

    fn check(&self) -> Output {
        let resources = self.fill_in(&self.resources);
        let text = format!(
            "<cib validate-with='pacemaker-3.9'><configuration><crm_config/><nodes/>\
             <resources>{resources}</resources><constraints/></configuration><status/></cib>"
        );
        let cib = crm_core::cib::parse(&text).unwrap();
        crm_observer::check_readiness(&cib, &self.order, Vec::new()).unwrap()
    }

    /// The outcome of the server's test; none if it was skipped for an expected reason.
    fn test(&self) -> Option<Outcome> {
        let Output { checks, unchecked, .. } = self.check();
        assert!(unchecked.iter().all(|check| check.is_expected), "{unchecked:#?}");

        let result = checks.unwrap().into_iter().find(|check| check.need == Need::Test);
        let is_skipped = unchecked.iter().any(|check| check.need == Need::Test);
        assert_ne!(result.is_some(), is_skipped, "{unchecked:#?}");
        result.map(|check| check.outcome)
    }

    #[track_caller]
    fn passes(&self) {
        assert_eq!(self.test(), Some(Outcome::Present(String::new())));
    }

    #[track_caller]
    fn fails(&self, words: &str) {
        let outcome = self.test();
        assert!(
            matches!(&outcome, Some(Outcome::Failed(reason)) if reason.contains(words)),
            "{words}: {outcome:?}"
        );
        assert_eq!(self.test(), outcome, "a reason that changes would be reported again and again");
    }
}

fn primitive(kind: &str, params: &[(&str, &str)]) -> String {
    let pair = |(name, value): &(&str, &str)| {
        format!("<nvpair id='{kind}-{name}' name='{name}' value='{value}'/>")
    };
    let pairs = String::from_iter(params.iter().map(pair));
    format!(
        "<primitive id='{kind}' class='ocf' provider='crm' type='{kind}'>\
         <instance_attributes id='{kind}-params'>{pairs}</instance_attributes></primitive>"
    )
}

/// nginx with a volume at `DIR/volume`, and its sites in `DIR/sites`.
fn nginx() -> Site {
    let volume = primitive("Filesystem", &[("directory", "DIR/volume")]);
    let site = Site::new(volume + &primitive("nginx", &[("configfile", "DIR/nginx.conf")]));

    fs::create_dir(site.path("sites")).unwrap();
    fs::create_dir(site.path("volume")).unwrap();
    site.write("nginx.conf", "pid /run/crm-test.pid; events {} http { include DIR/sites/*; }");
    site
}

fn nginx_rejects_mistakes() {
    let site = nginx();
    for name in ["a", "b"] {
        let line = format!(
            "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=a -keyout DIR/{name}.key -out DIR/{name}.pem"
        );
        let output = Command::new(OPENSSL).args(site.fill_in(&line).split(' ')).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }

    let tls = "listen 81 ssl; ssl_certificate DIR/a.pem; ssl_certificate_key";
    site.write(
        "sites/a",
        &format!(
            "map $arg_role $pool {{ default web; user frontend; }} server {{ {tls} DIR/a.key; }}"
        ),
    );
    site.passes();
    assert!(site.check().checks.unwrap().iter().all(|check| check.need != Need::User));

    for (server, words) in [
        ("lisen 81;", "unknown directive"),
        (
            "listen 81 default_server; } server { listen 81 default_server;",
            "duplicate default server",
        ),
        ("location /a {} location /a {}", "duplicate location"),
        ("access_log /var/log/a.log main;", "unknown log format"),
        ("access_log /var/log/no-such-directory/a.log;", "no-such-directory"),
        ("listen 81 ssl;", "ssl_certificate"),
        ("return 200 $hots;", "hots"),
        (&format!("{tls} DIR/b.key;"), "b.key"),
        (&format!("{tls} DIR/a.key; ssl_dhparam DIR/dh.pem;"), "dh.pem"),
    ] {
        site.write("sites/a", &format!("server {{ {server} }}"));
        site.fails(words);
    }
}

fn nginx_has_no_side_effects() {
    let site = nginx();
    // Only the active node has the service's address.
    site.write("sites/a", "server { listen 192.0.2.1:81; access_log /var/log/crm-test.log; }");
    site.passes();

    site.write("sites/a", "server { access_log DIR/volume/logs/a.log; access_log DIR/a.log; }");
    site.passes();

    // The test ends at the first log, because the disk is read-only.
    site.write("sites/a", "server { access_log DIR/a.log; access_log /no-such-logs/b.log; }");
    let checks = site.check().checks.unwrap();
    let directory = checks.iter().find(|check| check.subject == "/no-such-logs").unwrap();
    assert!(matches!(directory.outcome, Outcome::Absent(_)));

    for path in ["/run/crm-test.pid", "/var/log/crm-test.log", "a.log", "volume/logs"] {
        assert!(!site.path(path).exists(), "{path}");
    }
}

fn nginx_with_a_site_on_the_volume() {
    let site = nginx();
    symlink(site.path("volume/shop"), site.path("sites/shop")).unwrap();
    site.passes();

    let standby = site.check();
    assert!(standby.unchecked.iter().any(|check| check.subject.ends_with("sites/shop")));
    site.write("volume/shop", "server { listen 81; }");
    assert_eq!(site.check().checks, standby.checks, "the active node finds the same");

    site.write("sites/z", "server { lisen 82; }");
    assert!(matches!(site.test(), Some(Outcome::Absent(reason)) if reason.contains("lisen")));

    site.write("sites/z", "server { listen 82 ssl; ssl_certificate DIR/volume/a.pem; ssl_certificate_key DIR/volume/a.key; }");
    assert_eq!(site.test(), None);
}

fn apache() {
    let site = Site::new(primitive(
        "apache",
        &[("configfile", "DIR/httpd.conf"), ("envfiles", "DIR/envvars")],
    ));
    let valid = format!(
        "LoadModule mpm_event_module {APACHE_MODULE}\nServerName localhost\nErrorLog /var/log/crm-test.log\nListen ${{PORT}}\n"
    );
    site.write("envvars", "export PORT=81");
    site.write("httpd.conf", &valid);
    site.passes();

    // The agent creates this directory, which a node lacks after a boot.
    site.write("envvars", "export PORT=81 APACHE_PID_FILE=/run/crm-test/httpd.pid");
    site.write("httpd.conf", &format!("{valid}DefaultRuntimeDir /run/crm-test"));
    site.passes();
    assert!(!Path::new("/run/crm-test").exists());

    site.write("httpd.conf", &(valid + "DocumentRot /srv"));
    site.fails("DocumentRot");
}

/// With Debian's unit, which the cache of the previous run supplies in place of systemd.
fn haproxy() {
    let mut site = Site::new("<primitive id='proxy' class='systemd' type='crm-test'/>".into());
    let service = ServiceDefinition {
        program: HAPROXY.into(),
        arguments: ["-Ws", "-f", "$CONFIG", "$EXTRAOPTS"].map(String::from).into(),
        environment: vec!["CONFIG=/etc/none".into(), "EXTRAOPTS=-S /run/crm-test.sock".into()],
        environment_files: vec![(site.fill_in("DIR/defaults"), false)],
        ..ServiceDefinition::default()
    };
    let definition = UnitDefinition {
        id: "crm-test.service".into(),
        load: Load::Usable,
        files: Vec::new(),
        mounts: Vec::new(),
        missing_requirements: Vec::new(),
        unwatched_parts: Vec::new(),
        loose_parts: Vec::new(),
        service: Some(service),
    };
    let known = serde_json::json!({ "fingerprint": systemd::fingerprint("crm-test", &[]), "definition": definition });
    site.order.cache = serde_json::json!({ "crm-test": known }).to_string();

    site.write("defaults", "CONFIG=DIR/haproxy.cfg");
    site.write("haproxy.cfg", "listen web\n bind 192.0.2.1:81");
    site.passes();

    site.write("haproxy.cfg", "listen web\n bind 192.0.2.1:81 ssl crt DIR/site.pem");
    site.fails("site.pem");
}

/// What both databases have in common.
fn database(server: &Path, plugin_options: &[&str]) -> Site {
    let site = Site::new(primitive(
        "mysql",
        &[("binary", server.to_str().unwrap()), ("config", "DIR/my.cnf")],
    ));
    site.write("my.cnf", "[mysqld]\ninnodb_buffer_pool_size=1G");
    site.passes();

    site.write("my.cnf", "[mysqld]\ninnodb_bufer_pool_size=1G");
    site.fails("innodb_bufer_pool_size");

    site.write("my.cnf", "[mysqld]\nmax_connect_erors=100");
    site.fails("max_connect_erors");

    // The plug-in may be registered in the data directory.
    for option in plugin_options {
        site.write("my.cnf", &format!("[mysqld]\n{option}"));
        assert_eq!(site.test(), None, "{option}");
    }
    site
}

fn mariadb() {
    let site = database(Path::new(MARIADB), &["server_audit_logging=1"]);
    site.write("my.cnf", "[mysqld]\nconnect_timeout=10s");
    site.fails("connect_timeout");

    site.write("my.cnf", "[mysqld]\nsql_mode=NO_SUCH_MODE");
    site.fails("sql_mode");
}

fn mysql(prefix: &Path) {
    let of_plugins = ["connection_control_min_connection_delay=2000", "validate_password.length=9"];
    let site = database(&prefix.join("bin/mysqld"), &of_plugins);
    for (name, value) in [("query_cache_size", "16M"), ("sql_mode", "NO_AUTO_CREATE_USER")] {
        site.write("my.cnf", &format!("[mysqld]\n{name}={value}"));
        site.fails(name);
    }
}
