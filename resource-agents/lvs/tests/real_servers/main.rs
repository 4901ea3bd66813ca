//! Health checks against real servers, and configurations against what the original programs made of them.
//!
//! `CRM_MYSQL` lists the prefixes of MySQL installations, separated by colons. `CRM_CONFORMANCE` names the
//! directory with public `keepalived.conf` files. A test whose program is missing is ignored.

#![allow(clippy::unwrap_used, reason = "a test stops at the first failure")]

use std::process::ExitCode;

use crm_tests::harness::{self, Test};
use crm_tests::skip;
use libtest_mimic::Arguments;

mod databases;
mod originals;
mod server;

use server::find;

/// A test that runs if the machine `has` what it `needs`.
fn trial(name: &str, needs: &str, has: bool, test: impl FnOnce() + Send + 'static) -> Test {
    let requirement = skip::unless(has, format!("needs {needs}"));
    Test::asserting(name, || requirement, |()| test())
}

fn main() -> ExitCode {
    let has = |programs: &[&str]| programs.iter().all(|program| find(program).is_some());
    let web = has(&["nginx", "openssl"]);
    let root = nix::unistd::User::from_name("nobody").is_ok_and(|user| user.is_some())
        && skip::root().is_ok();
    let may_leave_root = root || !nix::unistd::geteuid().is_root();
    let mut trials = vec![
        trial("keepalived", "nginx, openssl and root", web && root, || {
            originals::compare("keepalived.conf", "keepalived.table", "");
        }),
        trial("ldirectord", "nginx and openssl", web && may_leave_root, || {
            // ldirectord leaves out a quiescent server that has never been up.
            let idle = "-a -t 192.0.2.5:8080 -r 127.0.0.22:8080 -g -w 0";
            originals::compare("ldirectord.cf", "ldirectord.table", idle);
        }),
        Test::asserting(
            "public_files",
            || skip::data("import/files/keepalived"),
            |files| originals::all_are_read(&files),
        ),
        trial("redis", "redis-server", has(&["redis-server"]), databases::redis),
        trial(
            "postgresql",
            "postgresql and openssl",
            has(&["initdb", "openssl"]) && may_leave_root,
            databases::postgresql,
        ),
        trial(
            "mariadb",
            "mariadb-server and openssl",
            has(&["mariadbd", "mariadb-install-db", "openssl"]),
            databases::mariadb,
        ),
    ];
    let prefixes = std::env::var_os("CRM_MYSQL").unwrap_or_default();
    for prefix in std::env::split_paths(&prefixes) {
        let name = format!("mysql {}", prefix.display());
        let given = !prefix.as_os_str().is_empty();
        trials.push(trial(name.trim(), "CRM_MYSQL", given, move || databases::mysql(&prefix)));
    }
    harness::run(&Arguments::from_args(), trials)
}
