//! Checks of databases: the right verdict, and nothing that the server would hold against the director.

use std::net::{IpAddr, SocketAddr};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crm_lvs::probe::{Probe, ask};
use nix::sys::signal::Signal;
use nix::unistd::{User, geteuid};

use crate::server::{Server, TIMEOUT, block_on, certificates, check, fails, find, free_port, run};

fn loopback() -> SocketAddr {
    ([127, 0, 0, 1], free_port()).into()
}

pub fn redis() {
    let (directory, at) = (tempfile::tempdir().unwrap(), loopback());
    let mut command = Command::new(find("redis-server").unwrap());
    command.args(["--bind", "127.0.0.1", "--port", &at.port().to_string(), "--save", ""]);
    command.args(["--requirepass", "all", "--user", "mon", "on", ">own", "+ping"]);
    let mut server = Server::start(&mut command, directory.path());
    server.wait_until(|server| server.log().contains("Ready to accept"));
    assert_eq!(check(at, "service=redis; passwd=all"), Ok(()));
    assert_eq!(check(at, "service=redis; login=mon; passwd=own"), Ok(()));
    fails(check(at, "service=redis; login=mon; passwd=all"), "WRONGPASS");
    fails(check(at, "service=redis"), "NOAUTH");
}

pub fn postgresql() {
    let (directory, at) = (tempfile::tempdir().unwrap(), loopback());
    let path = directory.path();
    certificates(path);
    // PostgreSQL refuses to run as root.
    let owner = User::from_name("nobody").unwrap().filter(|_| geteuid().is_root());
    if owner.is_some() {
        run(Command::new("chown").args(["-R", "nobody"]).arg(path));
    }
    let program = |name: &str| {
        let mut command = Command::new(find(name).unwrap());
        if let Some(owner) = &owner {
            command.uid(owner.uid.as_raw()).gid(owner.gid.as_raw());
        }
        command.current_dir(path).env("PGDATA", path.join("data")).env("PGHOST", path);
        command.env("PGPORT", at.port().to_string()).env("LC_ALL", "C");
        command
    };
    run(program("initdb").args(["--no-sync", "-U", "postgres"]));
    let rules = "local all all trust\nhostssl all secure 127.0.0.1/32 scram-sha-256\n\
                 hostnossl all plain 127.0.0.1/32 md5\n";
    std::fs::write(path.join("data/pg_hba.conf"), rules).unwrap();
    let mut command = program("postgres");
    command.args(["-h", "127.0.0.1", "-F", "-l", "-k"]).arg(path);
    command.args([
        "--ssl_cert_file=../v1.pem",
        "--ssl_key_file=../v1.key",
        "--log_min_messages=debug1",
    ]);
    let mut server = Server::start(&mut command, path);
    server.wait_until(|server| server.log().contains("ready to accept connections"));
    let users = "create user secure password 'one'; set password_encryption = md5; \
                 create user plain password 'two'";
    run(program("psql").args(["-U", "postgres", "-c", users]));

    let check = |options: &str| check(at, &format!("service=pgsql; database=postgres; {options}"));
    assert_eq!(check("login=secure; passwd=one; request=select 1"), Ok(()));
    assert_eq!(check("login=plain; passwd=two; request=select 1"), Ok(()));
    assert_eq!(check(""), Ok(()));
    fails(check("login=secure; passwd=two"), "password authentication failed");
    fails(check("login=plain; passwd=one"), "password authentication failed");
    fails(check("login=secure; passwd=one; request=select 1 where false"), "gives no row");
    fails(check("login=secure; passwd=one; request=select nothing"), "does not exist");
    server.stop(Signal::SIGTERM);
    let log = server.log();
    assert!(!log.contains("unexpected EOF") && !log.contains("could not receive"), "{log}");
}

/// A MySQL or MariaDB server that blocks a host after two handshake errors.
struct Mysql {
    server: Server,
    client: PathBuf,
    directory: tempfile::TempDir,
    at: SocketAddr,
}

impl Mysql {
    fn start(server: &Path, client: PathBuf, directory: tempfile::TempDir, more: &[&str]) -> Self {
        let at = loopback();
        let mut command = Command::new(server);
        command.args(options(directory.path())).arg(format!("--port={}", at.port()));
        command.args(["--bind-address=127.0.0.1", "--max-connect-errors=2"]);
        command.arg(format!("--socket={}", directory.path().join("socket").display())).args(more);
        let mut server = Server::start(&mut command, directory.path());
        server.wait_until(|server| server.log().contains("ready for connections"));
        Self { server, client, directory, at }
    }

    fn sql(&self, text: &str) -> String {
        let mut client = Command::new(&self.client);
        client
            .args(["--no-defaults", "-N", "-uroot", "-S"])
            .arg(self.directory.path().join("socket"));
        run(client.args(["-e", text]))
    }

    fn check(&self, options: &str) -> Result<(), String> {
        check(self.at, &format!("service=mysql; {options}"))
    }

    /// What holds for every server with the accounts `mon` and `tls`, whose password is `one`.
    fn verdicts(&self) {
        let rows = "select * from information_schema.collations";
        assert_eq!(self.check(&format!("login=mon; passwd=one; request={rows}")), Ok(()));
        assert_eq!(self.check("login=tls; passwd=one; request=select 1"), Ok(()));
        fails(self.check("login=mon; passwd=two"), "Access denied");
        fails(self.check("login=mon; passwd=one; request=select 1 from dual where 0"), "no row");
        fails(self.check("login=mon; passwd=one; request=selekt"), "syntax");
    }

    /// No check counts as a handshake error or as an aborted session.
    fn is_unharmed(&self) {
        // 127.0.0.1 is exempt from the host cache.
        let source: IpAddr = [127, 0, 0, 7].into();
        let route = crm_lvs::probe::Route { source: Some(source), ..self.at.into() };
        let login = |user: &str, password: &str| {
            let (user, password) = (Some(user.to_owned()), password.to_owned());
            Probe::Mysql(crm_lvs::probe::Sql { user, password, ..Default::default() })
        };
        let anonymous = Probe::Mysql(Default::default());
        for (probe, passes) in [
            (login("mon", "one"), true),
            (Probe::ConnectMysql, true),
            (anonymous, true),
            (login("mon", "two"), false),
        ] {
            for _ in 0..4 {
                let outcome = block_on(ask(&probe, &route, TIMEOUT));
                assert_eq!(outcome.is_ok(), passes, "{probe:?}: {outcome:?}");
            }
        }
        let errors = "select count_handshake_errors + count_host_blocked_errors \
                      from performance_schema.host_cache where ip = '127.0.0.7'";
        assert_eq!(self.sql(errors), "0", "{}", self.server.log());
        assert_eq!(self.sql("show global status like 'Aborted_clients'"), "Aborted_clients\t0");
    }
}

fn options(directory: &Path) -> Vec<String> {
    let data = format!("--datadir={}", directory.join("data").display());
    let mut options =
        vec!["--no-defaults".to_owned(), data, "--innodb-buffer-pool-size=16M".to_owned()];
    options.extend(geteuid().is_root().then(|| "--user=root".to_owned()));
    options
}

const ACCOUNTS: &str =
    "create user mon identified by 'one'; create user tls identified by 'one' require ssl";

pub fn mariadb() {
    let directory = tempfile::tempdir().unwrap();
    certificates(directory.path());
    let mut install = Command::new(find("mariadb-install-db").unwrap());
    install.args(options(directory.path()));
    run(install.args(["--auth-root-authentication-method=normal", "--skip-test-db"]));
    let more = ["--ssl-cert=../v1.pem", "--ssl-key=../v1.key", "--performance-schema=on"];
    let database =
        Mysql::start(&find("mariadbd").unwrap(), find("mariadb").unwrap(), directory, &more);
    database.sql(ACCOUNTS);
    database.verdicts();
    database.is_unharmed();
}

pub fn mysql(prefix: &Path) {
    let (directory, server) = (tempfile::tempdir().unwrap(), prefix.join("bin/mysqld"));
    run(Command::new(&server).args(options(directory.path())).arg("--initialize-insecure"));
    let database = Mysql::start(&server, prefix.join("bin/mysql"), directory, &["--mysqlx=off"]);
    database.sql(ACCOUNTS);
    database.verdicts();
    database.is_unharmed();

    // Without TLS, the first login of an account needs the server's RSA key.
    database.sql(
        "create user fresh identified by 'a password that is longer than the salt'; \
         create user old identified with sha256_password by 'one'; \
         set global ssl_cert = '', ssl_key = '', ssl_ca = ''; \
         alter instance reload tls no rollback on error; flush privileges",
    );
    fails(database.check("login=tls; passwd=one"), "Access denied");
    assert_eq!(
        database.check("login=fresh; passwd=a password that is longer than the salt"),
        Ok(())
    );
    assert_eq!(database.check("login=old; passwd=one"), Ok(()));
    database.is_unharmed();
}
