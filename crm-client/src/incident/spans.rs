//! Sets of periods.

/// From the first time to the second.
pub type Span = (u64, u64);

/// The end of a period that has not ended.
pub const OPEN: u64 = u64::MAX;

/// The same times as ordered periods that neither touch nor are empty.
pub fn union(spans: impl IntoIterator<Item = Span>) -> Vec<Span> {
    let mut all: Vec<Span> = spans.into_iter().filter(|(from, to)| from < to).collect();
    all.sort_unstable();
    all.dedup_by(|next, kept| {
        let touches = next.0 <= kept.1;
        if touches {
            kept.1 = kept.1.max(next.1);
        }
        touches
    });
    all
}

/// The parts of a [`union`] that are within a period.
pub fn within(spans: &[Span], (from, to): Span) -> impl Iterator<Item = Span> {
    let first = spans.partition_point(|span| span.1 <= from);
    let touched = spans[first..].iter().take_while(move |span| span.0 < to);
    touched.map(move |span| (span.0.max(from), span.1.min(to))).filter(|(from, to)| from < to)
}

/// The parts of ordered periods that a [`union`] does not contain.
pub fn without(spans: &[Span], removed: &[Span]) -> Vec<Span> {
    let mut rest = Vec::new();
    for &(from, to) in spans {
        let mut done = from;
        for hole in within(removed, (from, to)) {
            rest.push((done, hole.0));
            done = hole.1;
        }
        rest.push((done, to));
    }

    rest.retain(|(from, to)| from < to);
    rest
}

/// The sum of their durations.
pub fn total(spans: impl IntoIterator<Item = Span>) -> u64 {
    spans.into_iter().fold(0, |sum, (from, to)| sum.saturating_add(to.saturating_sub(from)))
}
