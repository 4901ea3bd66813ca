//! The `url` blocks of `HTTP_GET` and `SSL_GET`.

use std::ops::RangeInclusive;

use super::section::{Section, Warnings};
use crate::config::Note;
use crate::keepalived::{Node, shell_words};
use crate::probe::http::Http;
use crate::probe::pattern::{Flags, with_original_bytes};
use crate::probe::{Pattern, Probe};

/// Options of PCRE that do not change what a translatable pattern matches.
const HARMLESS: &[&str] = &[
    "alt_verbnames",
    "auto_callout",
    "match_unset_backref",
    "never_backslash_c",
    "never_ucp",
    "never_utf",
    "no_auto_capture",
    "no_auto_possess",
    "no_dotstar_anchor",
    "no_start_optimize",
    "use_offset_limit",
];

/// The requests of a checker.
pub fn pages(
    node: &Node,
    section: &Section<'_>,
    virtualhost: Option<&str>,
    warnings: &Warnings,
) -> Result<Vec<Probe>, Note> {
    // All URLs are always requested without a pause and with SNI, and TLS may end in either way.
    section.switch("fast_recovery");
    section.switch("enable_sni");
    section.switch("tls_compliant");
    let version_1_0 = section.value(&["http_protocol"], "1.0, 1.0C or 1.1", |text| match text {
        "1.0" | "1.0C" => Some(true),
        "1.1" => Some(false),
        _ => None,
    });
    let common = Http {
        tls: node.keyword() == "SSL_GET",
        with_header: true,
        version_1_0: version_1_0.unwrap_or(false),
        host: section.text("virtualhost").or(virtualhost).map(str::to_owned),
        ..Http::default()
    };
    let urls = section.all(&["url"]);
    if urls.is_empty() {
        section.warn_as_keepalived(node, "has no url and is ignored, as by keepalived");
    }
    urls.into_iter().map(|url| page(url, common.clone(), warnings).map(Probe::Http)).collect()
}

fn page(node: &Node, mut page: Http, warnings: &Warnings) -> Result<Http, Note> {
    let url = Section::of(node, 1, warnings);
    url.switch("tls_compliant");
    match url.text("path") {
        Some(path) => path.clone_into(&mut page.path),
        None => url.warn(node, "has no path, so / is requested; keepalived would skip it"),
    }
    page.host = url.text("virtualhost").map(str::to_owned).or(page.host);
    page.digest = url.value(&["digest"], "an MD5 digest", |text| {
        u128::from_str_radix(text, 16).ok().filter(|_| text.len() == 32).map(u128::to_be_bytes)
    });
    let mut status = Vec::new();
    for line in url.all(&["status_code"]) {
        for word in &line.words[1..] {
            match status_range(word) {
                Some(range) => status.push(range),
                None => url
                    .warn(line, format!("ignores \"{word}\": it is not a status from 100 to 599")),
            }
        }
    }
    if !status.is_empty() {
        page.status = status;
    }
    let Some(line) = url.last(&["regex"]) else {
        if let Some(line) = url.last(&["regex_no_match"]) {
            return Err(line.origin.note("regex_no_match needs a regex in the same url block"));
        }
        for line in url.all(&["regex_options", "regex_min_offset", "regex_max_offset"]) {
            url.warn(line, "has no effect without a regex");
        }
        return Ok(page);
    };
    page.text = Some(pattern(line, &url)?);
    page.negated = url.flag("regex_no_match");
    page.offsets = url.number(&["regex_min_offset"]).unwrap_or(0)
        ..=url.number(&["regex_max_offset"]).unwrap_or(usize::MAX);
    if page.offsets.is_empty() {
        url.warn(line, "has a minimum offset above its maximum; both are ignored");
        page.offsets = 0..=usize::MAX;
    }
    Ok(page)
}

fn status_range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let (first, last) = (first.parse().ok()?, last.parse().ok()?);
    (100 <= first && first <= last && last <= 599).then_some(first..=last)
}

fn pattern(line: &Node, url: &Section<'_>) -> Result<Pattern, Note> {
    let Some([_, source]) = shell_words(&line.text).and_then(|w| <[String; 2]>::try_from(w).ok())
    else {
        return Err(line.origin.note("regex takes one pattern; put it between quotes"));
    };
    let unescaped = line.text.replace("\\\\", "");
    if unescaped
        .split('\\')
        .skip(1)
        .any(|rest| !rest.starts_with(['"', '\'', ' ', 'n', 'r', 't', 'x']))
    {
        url.warn_as_keepalived(
            line,
            format!("is read as \"{source}\", as by keepalived; write \\\\ for a backslash"),
        );
    }
    let mut flags = Flags::default();
    for options in url.all(&["regex_options"]) {
        for word in &options.words[1..] {
            match word.as_str() {
                "caseless" => flags.caseless = true,
                "dotall" => flags.dotall = true,
                "multiline" => flags.multiline = true,
                "extended" => flags.extended = true,
                "ungreedy" => flags.ungreedy = true,
                "dollar_endonly" => flags.dollar_endonly = true,
                "utf" | "ucp" => flags.utf = true,
                word if HARMLESS.contains(&word) => {}
                "firstline" | "alt_bsux" | "alt_circumflex" | "allow_empty_class" | "dupnames" => {
                    return Err(options.origin.note(format!("the option {word} is not supported")));
                }
                word => url.warn(options, format!("ignores \"{word}\": it is not an option")),
            }
        }
    }
    let source = if line.legacy_encoding { with_original_bytes(&source) } else { source };
    Pattern::with_flags(&source, flags).map_err(|text| line.origin.note(text))
}
