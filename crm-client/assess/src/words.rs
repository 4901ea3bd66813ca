//! Lists, counts and durations in messages.

use crate::Ms;

/// At most `limit` items, and the number of the others.
pub fn list_of<T: AsRef<str>>(items: impl IntoIterator<Item = T>, limit: usize) -> String {
    let items: Vec<T> = items.into_iter().collect();
    let shown = if items.len() > limit.saturating_add(1) { limit } else { items.len() };
    let text = items[..shown].iter().map(AsRef::as_ref).collect::<Vec<_>>().join(", ");
    if shown < items.len() { format!("{text} and {} more", items.len() - shown) } else { text }
}

/// A short list.
pub fn list<T: AsRef<str>>(items: impl IntoIterator<Item = T>) -> String {
    list_of(items, 4)
}

pub fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Rounded up, with no more precision than an estimate has.
pub fn seconds(time: Ms) -> String {
    let tenths = time.div_ceil(100);
    match tenths {
        0..100 if !tenths.is_multiple_of(10) => format!("{}.{} s", tenths / 10, tenths % 10),
        0..3_000 => format!("{} s", tenths.div_ceil(10)),
        _ => format!("{} min", tenths.div_ceil(600)),
    }
}
