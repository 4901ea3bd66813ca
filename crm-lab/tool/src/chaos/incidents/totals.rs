//! The results of all faults, and whether they suffice.

use std::collections::BTreeMap;

use super::fault::Kind;
use super::outages::Comparison;
use super::verdict::Grade;

/// The percentage of faults whose first cause must be right.
const REQUIRED: usize = 95;

/// The verdicts for one fault.
#[derive(Debug)]
pub struct Case {
    pub kind: Kind,
    /// The answer before the repair, unless the node that was asked lost its power meanwhile.
    pub early: Option<Grade>,
    /// The answer after the repair.
    pub grade: Grade,
    pub outages: Vec<Comparison>,
}

impl Case {
    pub fn is_flawless(&self) -> bool {
        self.grade == Grade::Right
            && self.early != Some(Grade::Wrong)
            && self.outages.iter().all(|outage| outage.error.is_none())
    }
}

fn with_grade<'a>(cases: impl IntoIterator<Item = &'a Case>, grade: Grade) -> usize {
    cases.into_iter().filter(|case| case.grade == grade).count()
}

fn with_early_grade(cases: &[Case], grade: Grade) -> usize {
    cases.iter().filter(|case| case.early == Some(grade)).count()
}

/// Why the run has failed; empty if it has not.
pub fn shortcomings(cases: &[Case]) -> Vec<String> {
    let right = with_grade(cases, Grade::Right);
    let outages = cases.iter().flat_map(|case| &case.outages);
    let counts = [
        ("wrong causes", with_grade(cases, Grade::Wrong)),
        ("wrong causes before the repair", with_early_grade(cases, Grade::Wrong)),
        ("wrong outages", outages.filter(|outage| outage.error.is_some()).count()),
    ];
    let counts = counts.into_iter().filter(|(_, count)| *count > 0);
    let mut all = Vec::from_iter(counts.map(|(what, count)| format!("{what}: {count}")));
    if right * 100 < cases.len() * REQUIRED {
        all.push(format!("right causes: {right} of {}, less than {REQUIRED} %", cases.len()));
    }
    all
}

/// The totals by kind of fault, and the precision of the outages.
pub fn summary(cases: &[Case]) -> Vec<String> {
    let mut kinds: BTreeMap<Kind, Vec<&Case>> = BTreeMap::new();
    for case in cases {
        kinds.entry(case.kind).or_default().push(case);
    }
    let row = |name: &str, cases: &[&Case]| {
        let counts =
            Grade::ALL.map(|grade| format!("{:9}", with_grade(cases.iter().copied(), grade)));
        let outages = cases.iter().flat_map(|case| &case.outages);
        let widths = outages
            .filter(|it| it.error.is_none())
            .map(|it| it.at_most_ms.saturating_sub(it.at_least_ms));
        format!("{name:16}{:6}{}  {}", cases.len(), counts.concat(), spread(widths))
    };
    let grades = Grade::ALL.map(|grade| format!("{grade:>9}")).concat();
    let mut lines = vec![format!("{:16}faults{grades}  width of the outages' bounds", "kind")];
    lines.extend(kinds.iter().map(|(kind, cases)| row(&kind.to_string(), cases)));
    lines.push(row("all", &Vec::from_iter(cases)));
    let early = Grade::ALL.map(|grade| format!("{} {grade}", with_early_grade(cases, grade)));
    lines.push(format!("before the repair: {}", early.join(", ")));
    for kind in ["down", "ran-twice"] {
        let all = || cases.iter().flat_map(|case| &case.outages).filter(|it| it.kind == kind);
        let seen = || all().filter(|it| it.observed_ms > 0);
        let contained = || seen().filter(|it| it.error.is_none());
        lines.push(format!(
            "{kind}: {} observed, {} within the reported bounds, {} only reported; upper bound minus observed: {}",
            seen().count(),
            contained().count(),
            all().count() - seen().count(),
            spread(contained().map(|it| it.at_most_ms.saturating_sub(it.observed_ms)))
        ));
    }
    lines
}

fn spread(times: impl Iterator<Item = u64>) -> String {
    let mut times = Vec::from_iter(times);
    times.sort_unstable();
    let figures = times.get(times.len() / 2).zip(times.last());
    figures
        .map_or("-".to_owned(), |(median, most)| format!("median {median} ms, at most {most} ms"))
}
