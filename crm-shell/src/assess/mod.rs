//! `crm assess`: the command line around `crm_assess`.

pub mod commit;
pub mod input;

use std::path::Path;
use std::time::{Duration, Instant};

use crm_assess::{Baseline, Scope, Settings};
use crm_client::access::Access;
use crm_client::problems;
use crm_client::service::Service;
use crm_client::sys::{Interrupts, interrupted};
use crm_core::cib::Element;
use crm_messaging::config::ClusterConf;
use indicatif::{ProgressBar, ProgressStyle};

use crate::session::{Call, Failure, Outcome, Session};
use crate::usage::Given;
use crm_client::predict::{Predictor, Snapshot};

/// The text of `help assess`.
pub const HELP: &str = "\
Simulates the failure of each node, resource and fence device, of the witness and of quorum, and each partition of up
to 5 nodes. Reports single points of failure with reason and remedy, and each service's destination and outage. The
cluster is not changed. The exit status is 1 if a service would not survive, is down or none runs, or if a node is
unclean. With resources, only their services count.
--depth 2: also every pair of failures.
--all: do not shorten long lists.
--cib <file>: assess a file instead of the cluster: a CIB, crm syntax, or the directory of 'import --output'.
--conf <file>: take votes, witness and timeouts from this cluster.conf or corosync.conf.
--fence-time <time>: how long a fence device takes (default: 5s, and 10s for sbd).";

/// A shorter assessment shows no progress bar.
const QUIET: Duration = Duration::from_secs(1);

struct Options {
    scope: Scope,
    all: bool,
    cib: Option<String>,
    conf: Option<String>,
    fence_time: Option<Duration>,
}

fn parse(call: &Call<'_>) -> Result<Options, Failure> {
    let given = Given::read(call)?;
    let pairs = given.last("--depth", |depth| match depth {
        "1" | "2" => Ok(depth == "2"),
        _ => Err(format!("--depth is 1 or 2, not '{depth}'")),
    })?;
    let fence_time = given.last("--fence-time", |text| {
        let time = crm_core::scalar::milliseconds(text).filter(|ms| *ms <= 3_600_000);
        time.map(Duration::from_millis).ok_or_else(|| {
            format!("--fence-time is a time such as 8s, of at most 1h, not '{text}'")
        })
    })?;

    let mut scope = Scope::default();
    scope.resources.extend(given.words().into_iter().map(String::from));
    scope.pairs = pairs == Some(true);
    Ok(Options {
        scope,
        all: given.has("--all"),
        cib: given.value("--cib").map(String::from),
        conf: given.value("--conf").map(String::from),
        fence_time,
    })
}

fn read_conf(path: &str) -> Result<ClusterConf, Failure> {
    let text = crm_client::files::read_cluster_conf(Path::new(path))
        .map_err(|error| format!("{path}: {error}"))?;
    ClusterConf::parse(path, &text)
        .map_err(|error| error.to_string().trim_start_matches("error: ").into())
}

fn baseline(
    predictor: &Predictor<'_>,
    options: &Options,
    conf: Option<ClusterConf>,
) -> Result<Baseline, Failure> {
    if let Some(name) = options.scope.resources.iter().find(|name| !predictor.shows(name)) {
        return Err(crm_assess::Error::UnknownService(name.clone()).into());
    }
    let (cib, settings) = predictor.baseline_input()?;
    let conf = conf.or(settings.conf.clone());
    let settings = Settings { fence_time: options.fence_time, conf, ..settings };
    Ok(Baseline::new(&cib, &settings)?)
}

/// `assess`
pub fn assess(session: &mut Session, call: &Call<'_>) -> Outcome {
    let options = parse(call)?;
    crate::editor::settle(session)?;
    let begin = Instant::now();
    let path = options.cib.as_deref().map(input::resolve);
    let conf = match &options.conf {
        Some(path) => Some(read_conf(path)?),
        None => path.as_deref().and_then(input::imported_conf),
    };
    let mut file = match &path {
        Some(path) => Some(input::File::open(path, conf.as_ref())?),
        None if session.access.is_live() => None,
        None => {
            let cib = Some(session.access.cib()?).filter(input::lacks_nodes);
            cib.map(|cib| input::File::with_nodes(cib, conf.as_ref())).transpose()?
        }
    };
    let assumption = file.as_mut().and_then(|file| file.assumption.take());
    let access: &mut dyn Access = match &mut file {
        Some(file) => &mut file.access,
        None => session.access.as_mut(),
    };
    let cib = Snapshot::new(access.cib()?);
    if cib.child("configuration").is_none() {
        return Err("assess: this is not a CIB: it has no configuration section".into());
    }
    let predictor = Predictor::new(access, &cib)?;
    let outages = outages(access, &cib);
    let baseline = baseline(&predictor, &options, conf)?;
    // Ctrl-C prints what is known so far. The prompt notes it by itself.
    let _interrupts = (session.attended && !session.interactive).then(|| Interrupts::noted(false));
    let is_watched = session.printer.terminal && session.printer.captured.is_none();
    let bar = std::sync::OnceLock::new();
    let progress = |done: usize, total: usize| {
        if is_watched && begin.elapsed() >= QUIET {
            bar.get_or_init(|| progress_bar(done, total)).set_position(done as u64);
        }
        !interrupted()
    };
    let report = crm_assess::assess(&baseline, &options.scope, &progress);
    bar.get().into_iter().for_each(ProgressBar::finish_and_clear);
    let mut report = report?;
    for service in outages.iter().filter(|it| {
        options.scope.resources.is_empty()
            || options.scope.resources.iter().any(|id| it.has_part(id))
    }) {
        report.add_outage(&service.name, service.reason.as_deref().unwrap_or_default());
    }
    report.assumptions.extend(assumption);
    predictor.filter_report(&mut report);
    if session.printer.json {
        session.printer.print_json(&report)?;
    } else {
        session.page(&crm_assess::render(&report, options.all));
    }
    if report.resilient { Ok(()) } else { Err(Failure::Said) }
}

/// The services that are down now. The assessment assumes that pending actions succeed, and that what runs also serves.
fn outages(access: &mut dyn Access, cib: &Element) -> Vec<Service> {
    let current = access.is_live().then(|| problems::assess(cib, access).ok()).flatten();
    current.into_iter().flat_map(|it| it.services).filter(Service::has_outage).collect()
}

fn progress_bar(done: usize, total: usize) -> ProgressBar {
    let style =
        ProgressStyle::with_template("simulating failures {wide_bar} {pos}/{len}, {eta} left");
    let bar = ProgressBar::new(total as u64).with_position(done as u64);
    bar.reset_eta();
    bar.with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
}
