//! docs/reference/limits.md has the numbers that the program has.

use std::path::Path;

/// `1 MiB`, `4096`
fn documented(text: &str) -> Option<u64> {
    let mut words = text.split(' ');
    let number: u64 = words.next()?.parse().ok()?;
    Some(match words.next() {
        None => number,
        Some("KiB") => number << 10,
        Some("MiB") => number << 20,
        Some(_) => return None,
    })
}

/// `4096`, `10_000`, `64 << 20`, `64 * 1024`
fn written(text: &str) -> Option<u64> {
    let number = |text: &str| text.trim().replace('_', "").parse::<u64>().ok();
    if let Some((base, shift)) = text.split_once("<<") {
        return Some(number(base)? << number(shift)?);
    }
    text.split('*').map(number).product()
}

#[test]
fn every_limit_is_as_documented() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let page = std::fs::read_to_string(root.join("docs/reference/limits.md")).unwrap();
    let mut count = 0;
    for row in page.lines().filter(|line| line.contains("<!--")) {
        // `| what | 1 MiB <!-- NAME in FILE --> |`
        let (limit, source) = row.split('|').nth(2).unwrap().trim().split_once(" <!-- ").unwrap();
        let (name, file) = source.trim_end_matches(" -->").split_once(" in ").unwrap();
        let code =
            std::fs::read_to_string(root.join(file)).unwrap_or_else(|e| panic!("{file}: {e}"));
        let start = format!("const {name}: ");
        let line =
            code.lines().find(|line| line.contains(&start)).unwrap_or_else(|| panic!("{row}"));
        let value = line.split('=').nth(1).unwrap().trim().trim_end_matches(';');
        assert_eq!(written(value), documented(limit), "{row}\n{line}");
        count += 1;
    }
    assert!(count > 15, "{count}");
}
