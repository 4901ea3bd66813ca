//! Random clusters, and inputs of the regression suite with random changes, through our scheduler
//! and through Pacemaker's.
//!
//! `CRM_SEEDS=FROM..TO` picks the seeds of both. A seed on which the two differ is made smaller as long as
//! they differ, and printed with the command line, the document and the differences. The test
//! fails on a seed that `tests/conformance/differential.known` does not list.
//!
//! One difference is intended: we withhold a promotion that would exceed `promoted-max` beside an unmanaged instance
//! (P-192). It excuses a seed only if our plan has done so, and only for one seed in a hundred.
//!
//! If `CRM_REFERENCE` names a `crm_simulate` of Pacemaker 3, decisions, scores and graphs are compared by the
//! newer rules. What 3.0.2 says of some random clusters is recorded in `tests/conformance/release-3.answers`, so that it
//! need not be there: a seed and the fingerprint of the answer in each line.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::UNIX_EPOCH;

use crm_core::cib::{Element, parse};
use crm_core::rules::Moment;
use crm_core::scheduler::model::Release;
use crm_core::scheduler::{Input, schedule};
use crm_sim::seeds::Selection;
use crm_tests::conformance::{
    Answer, GAVE_UP, Question, Reference, Sample, Stock, Suite, disagreements, fingerprint,
    plain_question, sample, sample_of_release_3, shrink,
};
use crm_tests::harness::Test;
use libtest_mimic::Failed;

/// Questions that may be asked while making one document smaller.
const SHRINK_BUDGET: usize = 600;
/// Disagreements that are made smaller and shown, unless `CRM_SHOWN` says otherwise; the rest is
/// counted.
const SHOWN: usize = 3;

/// The recorded answers of Pacemaker 3.0.2 that promote too many instances.
const WITHHELD: [&str; 1] = ["510"];

fn shown() -> usize {
    std::env::var("CRM_SHOWN").ok().and_then(|n| n.parse().ok()).unwrap_or(SHOWN)
}

/// The tests of this suite.
pub fn tests() -> Vec<Test> {
    let mut tests = vec![Test::new("recorded_answers_of_release_3", recorded_answers)];
    if Reference::find().is_ok_and(|reference| reference.is_of_release_3()) {
        tests.push(Test::needing("random_clusters_of_release_3", Reference::find, |reference| {
            let plain =
                |seed| Sample { question: plain_question(None), ..sample_of_release_3(seed) };
            let tally = run(&reference, &plain);
            tally.verdict(tally.refused.is_empty() && tally.differ.is_empty())
        }));
        return tests;
    }
    tests.push(Test::needing("random_clusters", Reference::find, |reference| {
        let tally = run(&reference, &sample);
        // The generator makes what Pacemaker accepts.
        tally.verdict(tally.refused.is_empty() && tally.is_known() && tally.rare().is_empty())
    }));
    let both = || Ok((Suite::find()?, Reference::find()?));
    tests.push(Test::needing("changed_inputs_of_the_suite", both, |(suite, reference)| {
        let stock = Stock::new(&suite);
        let tally = run(&reference, &|seed| stock.sample(seed));
        tally.verdict(tally.differ.is_empty())
    }));
    tests
}

fn recorded_answers() -> Result<(), Failed> {
    let directory = tempfile::tempdir()?;
    let (mut differ, mut intended) = (Vec::new(), Vec::new());
    for line in include_str!("../release-3.answers").lines() {
        let (seed, wanted) = line.split_once(' ').ok_or("a line is a seed and a fingerprint")?;
        let cib = sample_of_release_3(seed.parse()?).cib.to_pretty();
        let question = plain_question(Some("3"));
        let answer = question.ask_ours(&cib, directory.path())?;
        if format!("{:016x}", fingerprint(&answer)?) != wanted {
            match withholds_promotion(&cib, &question, directory.path())? {
                true => intended.push(seed),
                false => differ.push(seed),
            }
        }
    }
    if intended != WITHHELD {
        return Err(format!("a promotion is withheld on {intended:?}, not on {WITHHELD:?}").into());
    }
    if differ.is_empty() {
        return Ok(());
    }
    Err(format!("Pacemaker 3.0.2 says something else on the seeds {differ:?}").into())
}

/// What came of one document.
enum Outcome {
    Agree,
    /// Pacemaker does not accept the document: nothing can be said.
    Refused(String),
    /// Pacemaker never ends on it, or crashes: nothing can be said either. How.
    Broken(&'static str),
    /// The two differ where we do not exceed `promoted-max`.
    Intended,
    Differ(Vec<String>),
}

/// Whether our plan withholds a promotion that Pacemaker's rules allow, after the events that the question injects.
fn withholds_promotion(
    document: &str,
    question: &Question,
    directory: &Path,
) -> std::io::Result<bool> {
    let argument = |option: &str| question.words.iter().skip_while(|word| *word != option).nth(1);
    let mut saving = question.clone();
    let file = argument("-I").map_or("@input.xml", String::as_str);
    if argument("-I").is_none() {
        saving.words.extend(["-I".into(), file.into()]);
    }
    let answer = saving.ask_ours(document, directory)?;
    let Some(cib) = answer.files.get(&file[1..]).and_then(|text| parse(text).ok()) else {
        return Ok(false);
    };
    let epoch = cib.attr("execution-date").and_then(|date| date.parse().ok());
    let clock = UNIX_EPOCH.elapsed().map_or(0, |time| time.as_secs().cast_signed());
    let now = Moment { epoch: epoch.unwrap_or(clock), offset: 0 };
    let now = argument("-t").and_then(|text| Moment::parse(text, now)).unwrap_or(now);
    let release = argument("--release").and_then(|text| Release::parse(text));
    let input = Input::new(&cib, now);
    let plan = schedule(&Input { release: release.unwrap_or(input.release), ..input }).plan;
    Ok(plan.all_resources().any(|rsc| plan[rsc].yields_promotion))
}

fn compare(reference: &Reference, cib: &Element, question: &Question) -> Outcome {
    let run = || -> std::io::Result<Outcome> {
        let directory = tempfile::tempdir()?;
        let document = cib.to_pretty();
        let want = question.ask(reference, &document, directory.path())?;
        if want.exit == GAVE_UP {
            return Ok(Outcome::Broken("never ends"));
        }
        if want.exit == -1 || want.exit >= 128 {
            return Ok(Outcome::Broken("crashes"));
        }
        if want.err.contains("Triggered fatal assertion") {
            return Ok(Outcome::Broken("fails an assertion"));
        }
        let invalid = ["validity error", "Schema validation"];
        if !matches!(want.exit, 0 | 1) || invalid.iter().any(|words| want.err.contains(words)) {
            return Ok(Outcome::Refused(format!("{} {}{}", want.exit, want.out, want.err)));
        }
        let found = if reference.is_of_release_3() {
            // Our warnings are in our own words there.
            let got = plain_question(Some("3")).ask_ours(&document, directory.path())?;
            disagreements(&want, &Answer { err: want.err.clone(), ..got })
        } else {
            disagreements(&want, &question.ask_ours(&document, directory.path())?)
        };
        Ok(if found.is_empty() {
            Outcome::Agree
        } else if withholds_promotion(&document, question, directory.path())? {
            Outcome::Intended
        } else {
            Outcome::Differ(found)
        })
    };
    run().unwrap_or_else(|error| Outcome::Refused(error.to_string()))
}

/// Makes the cluster of a seed.
type Maker<'a> = dyn Fn(u64) -> Sample + Sync + 'a;

/// What all threads write to.
#[derive(Default)]
struct Tally {
    count: usize,
    features: BTreeMap<&'static str, usize>,
    differ: Vec<u64>,
    intended: Vec<u64>,
    broken: BTreeMap<&'static str, Vec<u64>>,
    refused: Vec<(u64, String)>,
    shown: Vec<String>,
}

fn run(reference: &Reference, make: &Maker<'_>) -> Tally {
    let (seeds, count) = (Mutex::new(Selection::from_env().seeds(0..40)), AtomicUsize::new(0));
    let next = || seeds.lock().unwrap_or_else(std::sync::PoisonError::into_inner).next();
    let tally = Mutex::new(Tally::default());
    let workers = std::thread::available_parallelism().map_or(1, usize::from);
    let work = || {
        while let Some(seed) = next() {
            one(reference, seed, &make(seed), &tally);
            count.fetch_add(1, Ordering::Relaxed);
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..workers {
            scope.spawn(work);
        }
    });
    let tally = tally.into_inner().unwrap_or_else(std::sync::PoisonError::into_inner);
    Tally { count: count.into_inner(), ..tally }
}

fn one(reference: &Reference, seed: u64, sample: &Sample, tally: &Mutex<Tally>) {
    let lock = || tally.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
    for feature in &sample.features {
        *lock().features.entry(feature).or_default() += 1;
    }
    match compare(reference, &sample.cib, &sample.question) {
        Outcome::Agree => {}
        Outcome::Intended => lock().intended.push(seed),
        Outcome::Broken(how) => {
            keep(seed, "breaks", sample, &[how.to_string()]);
            lock().broken.entry(how).or_default().push(seed);
        }
        Outcome::Refused(reason) => {
            keep(seed, "refused", sample, std::slice::from_ref(&reason));
            lock().refused.push((seed, reason));
        }
        Outcome::Differ(found) => {
            keep(seed, "differs", sample, &found);
            let number = {
                let mut tally = lock();
                tally.differ.push(seed);
                tally.differ.len()
            };
            if number <= shown() {
                let text = smaller(reference, seed, &sample.cib, &sample.question, found);
                lock().shown.push(text);
            }
        }
    }
}

/// Keeps a cluster in the directory `CRM_KEEP`, for looking into later. The report does not depend
/// on it, so what cannot be written is not.
fn keep(seed: u64, what: &str, sample: &Sample, found: &[String]) {
    let Some(directory) = std::env::var_os("CRM_KEEP") else { return };
    let path = |kind: &str| Path::new(&directory).join(format!("{seed}.{what}.{kind}"));
    let report = format!("{}\n{}\n", sample.question.line(), found.join("\n"));
    let _ = std::fs::write(path("xml"), sample.cib.to_pretty());
    let _ = std::fs::write(path("txt"), report);
}

/// The smallest document found on which the two still differ, as a report.
fn smaller(
    reference: &Reference,
    seed: u64,
    cib: &Element,
    question: &Question,
    mut found: Vec<String>,
) -> String {
    // The levels on which the two differ: shrinking must not wander off to another disagreement.
    let levels = |found: &[String]| -> Vec<String> {
        found.iter().filter_map(|f| f.split_whitespace().next().map(String::from)).collect()
    };
    let wanted = levels(&found);
    let small = shrink(cib, SHRINK_BUDGET, &mut |candidate| match compare(
        reference, candidate, question,
    ) {
        Outcome::Differ(differences) if levels(&differences) == wanted => {
            found = differences;
            true
        }
        _ => false,
    });
    format!(
        "=== seed {seed}: crm_simulate {}\n{}\n{}",
        question.line(),
        small.to_pretty(),
        found.join("\n")
    )
}

impl Tally {
    /// The features that less than one cluster of a hundred has.
    fn rare(&self) -> Vec<&'static str> {
        let rare = |times: &usize| self.count >= 1000 && *times * 100 < self.count;
        self.features.iter().filter(|(_, times)| rare(times)).map(|(name, _)| *name).collect()
    }

    /// Only seeds of which we know that they differ do so.
    fn is_known(&self) -> bool {
        let known: Vec<u64> = include_str!("../differential.known")
            .lines()
            .filter_map(|line| line.trim().parse().ok())
            .collect();
        self.differ.iter().all(|seed| known.contains(seed))
    }

    fn verdict(&self, good: bool) -> Result<(), Failed> {
        let mut text = format!(
            "{} clusters, {} differ, {} refused by Pacemaker\n",
            self.count,
            self.differ.len(),
            self.refused.len(),
        );
        let good = good && self.intended.len() <= self.count.div_ceil(100);
        text.push_str(&format!("a promotion is withheld on {:?}\n", self.intended));
        for (how, seeds) in &self.broken {
            text.push_str(&format!("Pacemaker {how} on {}: {seeds:?}\n", seeds.len()));
        }
        for (feature, times) in &self.features {
            text.push_str(&format!("{times:7} {feature}\n"));
        }
        for (seed, reason) in self.refused.iter().take(3) {
            text.push_str(&format!("refused: seed {seed}: {reason}\n"));
        }
        for shown in &self.shown {
            text.push_str(shown);
            text.push('\n');
        }
        let rare = self.rare();
        if !rare.is_empty() {
            text.push_str(&format!("in less than one of a hundred: {}\n", rare.join(", ")));
        }
        if good {
            let mut stderr = std::io::stderr().lock();
            // The result is also in the exit code; a closed stream loses only the list.
            let _ = std::io::Write::write_all(&mut stderr, text.as_bytes());
            return Ok(());
        }
        text.push_str(&format!("seeds that differ: {:?}\n", self.differ));
        Err(text.into())
    }
}
