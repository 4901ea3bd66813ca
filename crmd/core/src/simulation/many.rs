//! Runs a random test over many seeds and lists those that fail.

use std::sync::Mutex;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Where the last panic was.
static PLACE: Mutex<String> = Mutex::new(String::new());

/// The text of the panic, if the run ends in one.
pub fn quietly(seed: u64, run: impl Fn(u64)) -> Result<(), String> {
    let run = std::panic::AssertUnwindSafe(|| run(seed));
    std::panic::catch_unwind(run).map_err(|e| {
        let text = e.downcast_ref::<String>().cloned();
        text.or_else(|| e.downcast_ref::<&str>().map(|s| s.to_string())).unwrap_or_default()
    })
}

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

/// `SEED_FROM` and `SEED_TO` choose other seeds than the `default`; `SIM_SECONDS` tries some that nobody has tried,
/// for so long.
pub fn many(default: std::ops::Range<u64>, run: impl Fn(u64)) {
    let time = number("SIM_SECONDS").map(Duration::from_secs);
    let begin = Instant::now();
    let fresh = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() << 20;
    let seeds = match time {
        Some(_) => fresh..u64::MAX,
        None => {
            number("SEED_FROM").unwrap_or(default.start)..number("SEED_TO").unwrap_or(default.end)
        }
    };
    std::panic::set_hook(Box::new(|info| {
        let place = info.location().map(|l| format!("{}:{}", l.file(), l.line()));
        *PLACE.lock().unwrap_or_else(|e| e.into_inner()) = place.unwrap_or_default();
    }));
    let (mut bad, mut count) = (Vec::new(), 0);
    for seed in seeds.take_while(|_| time.is_none_or(|time| begin.elapsed() < time)) {
        count += 1;
        if let Err(text) = quietly(seed, &run) {
            let line: String = text.lines().next().unwrap_or_default().chars().take(1000).collect();
            let place = PLACE.lock().unwrap_or_else(|e| e.into_inner()).clone();
            let again = format!("SIM_TRACE=1 SEED_FROM={seed} SEED_TO={}", seed + 1);
            println!("seed {seed}: {line} ({place}); {again} replays it");
            bad.push(seed);
        }
        if count % 500 == 0 {
            println!("{count} seeds in {} s", begin.elapsed().as_secs());
        }
    }
    let _ = std::panic::take_hook();
    println!("{} of {count} seeds fail", bad.len());
    assert!(bad.is_empty(), "{} seeds", bad.len());
}
