//! The director beside keepalived 2.2.7 and ldirectord 4.12, whose tables `originals/record` has recorded.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Instant;

use crm_lvs::config::{self, Check, names::Names};
use crm_lvs::director::Director;
use crm_lvs::probe::http::Http;
use crm_lvs::table;

use crate::server::{ORIGINALS, Server, TIMEOUT, block_on, certificates, find, free_port};

/// Checks every server of a configuration once against nginx, and compares the resulting table.
/// `additional` are the lines that only our table is known to have.
pub fn compare(configuration: &str, recorded: &str, additional: &str) {
    let originals = Path::new(ORIGINALS);
    let directory = tempfile::tempdir().unwrap();
    certificates(directory.path());
    let (http, https) = (free_port(), free_port());
    let text = std::fs::read_to_string(originals.join("nginx.conf")).unwrap();
    let text = text.replace(":8080", &format!(":{http}")).replace(":8443", &format!(":{https}"));
    std::fs::write(directory.path().join("nginx.conf"), text).unwrap();
    let mut nginx = Command::new(find("nginx").unwrap());
    nginx.args(["-p", ".", "-c", "nginx.conf", "-e", "stderr", "-g", "daemon off;"]);
    let mut nginx = Server::start(&mut nginx, directory.path());
    nginx.wait_for_port(([127, 0, 0, 27], https).into());
    // The recordings have no server with an RSA-PSS key.
    let route = std::net::SocketAddr::from(([127, 0, 0, 28], https)).into();
    assert_eq!(block_on(Http { tls: true, ..Http::default() }.ask(&route)), Ok(()));

    let names = Names::given("", |_| Vec::new()).on_host("n1");
    let (config, _) = config::read_file(&originals.join(configuration), &names).unwrap();
    let now = Instant::now();
    let mut director = Director::new(config, &table::Table::new(), now);
    let mut events = Vec::new();
    while let Some(mut job) = director.due(now) {
        let mut check = Check { timeout: TIMEOUT, ..Check::clone(&job.check) };
        for to in check.questions.iter_mut().map(|question| &mut question.route.to) {
            to.set_port(if to.port() == 8443 { https } else { http });
        }
        job.check = Arc::new(check);
        let target = job.target;
        events.extend(director.record_result(target, &block_on(crm_lvs::run::perform(job)), now));
    }
    let recorded = std::fs::read_to_string(originals.join(recorded)).unwrap();
    let wanted = table::write(&table::read(&(recorded + additional)).unwrap());
    let ours = table::write(&director.changes(now));
    let only = |one: &str, other: &str| {
        let lines = one.lines().filter(|line| other.lines().all(|known| known != *line));
        lines.map(str::to_owned).collect::<Vec<_>>()
    };
    let events: Vec<_> = events.iter().map(ToString::to_string).collect();
    assert_eq!(only(&ours, &wanted), only(&wanted, &ours), "{}", events.join("\n"));
}

/// Every `keepalived.conf` below a directory is read, with a service for each `virtual_server`.
pub fn all_are_read(directory: &Path) {
    let pattern = format!("{}/**/*.conf", glob::Pattern::escape(&directory.to_string_lossy()));
    let files: Vec<_> = glob::glob(&pattern).unwrap().map(Result::unwrap).collect();
    assert!(!files.is_empty());
    for file in files {
        let (config, _) = config::read_file(&file, &Names::given("", |_| Vec::new())).unwrap();
        let text = crm_text::read(&file).unwrap().lenient();
        let blocks = text.lines().filter(|line| line.trim_start().starts_with("virtual_server "));
        assert_eq!(config.services.len(), blocks.count(), "{}", file.display());
    }
}
