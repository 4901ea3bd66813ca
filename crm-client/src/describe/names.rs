//! Long lists of node names in the range notation of Slurm and ClusterShell: `web[01-40,42]`.

use std::collections::BTreeMap;

/// Lists of up to this many names are written in full.
pub const FEW: usize = 8;

/// Joins names with `separator`. In a long list, names that differ only in their final number become ranges, and what
/// still exceeds [`FEW`] entries is counted.
pub fn node_list<'a>(names: impl IntoIterator<Item = &'a str>, separator: &str) -> String {
    let names: Vec<&str> = names.into_iter().collect();
    if names.len() <= FEW {
        return names.join(separator);
    }
    // By the text around the last number.
    let mut families: BTreeMap<(&str, &str), Vec<(u64, &str)>> = BTreeMap::new();
    let mut entries: Vec<(String, usize)> = Vec::new();
    for name in &names {
        let end = name.trim_end_matches(|c: char| !c.is_ascii_digit()).len();
        let start = name[..end].trim_end_matches(|c: char| c.is_ascii_digit()).len();
        let digits = &name[start..end];
        match digits.parse() {
            Ok(n) => families.entry((&name[..start], &name[end..])).or_default().push((n, digits)),
            Err(_) => entries.push(((*name).into(), 1)),
        }
    }
    for ((prefix, suffix), mut numbers) in families {
        numbers.sort_unstable();
        let middle = match numbers[..] {
            [(_, digits)] => digits.to_string(),
            _ => format!("[{}]", ranges(&numbers)),
        };
        entries.push((format!("{prefix}{middle}{suffix}"), numbers.len()));
    }
    entries.sort();
    let hidden: usize = entries.iter().skip(FEW).map(|(_, count)| count).sum();
    let shown: Vec<String> = entries.into_iter().take(FEW).map(|(text, _)| text).collect();
    match hidden {
        0 => shown.join(separator),
        _ => format!("{} and {hidden} more", shown.join(separator)),
    }
}

fn ranges(numbers: &[(u64, &str)]) -> String {
    let runs: Vec<_> = numbers.chunk_by(|a, b| a.0.checked_add(1) == Some(b.0)).collect();
    let text = |run: &&[(u64, &str)]| match run {
        [(_, first), .., (_, last)] => format!("{first}-{last}"),
        single => single.iter().map(|(_, digits)| *digits).collect(),
    };
    let more = (runs.len() > FEW).then(|| "...".to_string());
    runs.iter().take(FEW).map(text).chain(more).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(names: impl Iterator<Item = String>) -> String {
        node_list(names.collect::<Vec<_>>().iter().map(String::as_str), " ")
    }

    #[test]
    fn only_long_lists_are_shortened() {
        assert_eq!(list((1..=3).map(|n| format!("r{n}"))), "r1 r2 r3");
        let most = (1..=42).filter(|n| *n != 41).map(|n| format!("web{n:02}.lan"));
        assert_eq!(list(most.chain(["db".into(), "é7".into()])), "db web[01-40,42].lan é7");
        assert_eq!(list((0..20).map(|n| format!("r{}", 2 * n))), "r[0,2,4,6,8,10,12,14,...]");
        assert_eq!(list(('a'..='j').map(String::from)), "a b c d e f g h and 2 more");
    }
}
