//! `crm_simulate --profile`: how long the scheduler takes for the files of a directory (O-28).

use std::path::PathBuf;
use std::time::Instant;

use crm_core::cib::{Element, parse};
use crm_core::rules::Moment;
use crm_core::scheduler::{self, Input};

use super::options::Options;
use super::{NAME, wall_clock};
use crate::compat::output::Output;
use crate::exit::Exit;
use crate::render::report::Part;

/// Times every `*.xml` file, `--repeat` runs each.
pub fn profile(directory: &str, options: &Options, output: &mut Output<'_>) -> Exit {
    let wall = Moment::local(wall_clock());
    let text = options.time.as_deref();
    let Some(now) = text.map_or(Some(wall), |text| Moment::parse(text, wall)) else {
        output.error(&format!("{NAME}: '{}' is not an ISO 8601 time", text.unwrap_or_default()));
        return Exit::USAGE;
    };
    let mut files: Vec<PathBuf> = std::fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| path.is_file() && path.extension().is_some_and(|e| e == "xml"))
        .filter(|path| {
            path.file_name().and_then(|n| n.to_str()).is_some_and(|n| !n.starts_with('.'))
        })
        .collect();
    files.sort_unstable_by(|a, b| b.cmp(a));
    let (mut items, mut timings) = (Vec::new(), Element::new("timings"));
    for file in files {
        let Some(seconds) = time(&file, options.repeat, now) else { continue };
        let name = file.display().to_string();
        items.push(Part::item(format!("Testing {name} ... {seconds:.2} secs")));
        timings.push(
            Element::new("timing").with("file", name).with("duration", format!("{seconds:.6}")),
        );
    }
    if !items.is_empty() {
        output.text(&Part::list("Timings", items));
        output.element(timings);
    }
    Exit::OK
}

fn time(file: &PathBuf, repeat: u32, now: Moment) -> Option<f64> {
    let cib = parse(&std::fs::read_to_string(file).ok()?).ok()?;
    let begin = Instant::now();
    for _ in 0..repeat {
        let input = Input::new(&cib, now);
        std::hint::black_box(scheduler::schedule(&input));
    }
    Some(begin.elapsed().as_secs_f64())
}
