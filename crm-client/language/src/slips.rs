//! Typing errors that the grammar accepts, but that give a value which was hardly intended.

use std::ops::Range;

use crm_core::cib::Element;
use crm_core::scalar::secret::is_secret_name;

use crate::token::Word;
use crate::vocabulary::{OP_ATTRIBUTES, SECTION_WORDS, stray_word};
use crate::{Kind, Statement, meta};

/// A mistake in a word.
pub struct Slip {
    pub span: Range<usize>,
    pub text: String,
    pub help: String,
}

/// The values that begin with a typographic quotation mark, as after copying from a word processor.
pub fn typographic_quotes(words: &[Word]) -> impl Iterator<Item = Slip> {
    words.iter().filter(|word| !word.quoted).filter_map(|word| {
        let (name, value) = word.text.split_once('=')?;
        let mark = value.chars().next().filter(|first| "“”„‘’‚«»".contains(*first))?;
        Some(Slip {
            span: word.span.clone(),
            text: format!("the value of {name} begins with {mark}, which does not quote it"),
            help: "replace the typographic quotes with \"; to keep them, put \" around the whole value"
                .into(),
        })
    })
}

/// A word that a space has separated from the name of a secret, as in `password= VALUE`.
pub struct Detached<'a> {
    pub name: &'a str,
    pub word: &'a Word,
}

/// All words that may be such a value.
pub fn detached(words: &[Word]) -> impl Iterator<Item = Detached<'_>> {
    words.iter().zip(words.iter().skip(1)).filter_map(|(before, word)| {
        let name = before.text.strip_suffix('=').filter(|name| !name.contains('='))?;
        let is_assignment = word.text.trim_end_matches('=').contains('=');
        let is_value = !before.quoted && is_secret_name(name) && !is_assignment;
        is_value.then_some(Detached { name, word })
    })
}

impl Detached<'_> {
    pub fn slip(&self) -> Slip {
        Slip {
            span: self.word.span.clone(),
            text: format!("{} is empty, because a space follows its '='", self.name),
            help: "remove the space".into(),
        }
    }

    /// Renames the pair that was made of the word, so that no message or listing repeats it. False if there is none.
    pub fn conceal(&self, element: &mut Element) -> bool {
        let name = element.attr("name").filter(|_| element.name() == "nvpair");
        let is_word = name.is_some_and(|name| match element.attr("value") {
            None => name == self.word.text,
            // Base64 ends with '=', whereas a single one is an empty parameter.
            Some(value) => value == "=" && self.word.text == format!("{name}=="),
        });
        if is_word {
            element.set_attr("name", format!("word-after-{}", self.name));
        }
        is_word || element.children_mut().any(|child| self.conceal(child))
    }
}

fn has_pair(element: &Element, is_wanted: impl Fn(&Element) -> bool) -> bool {
    element.descendants().any(|pair| pair.name() == "nvpair" && is_wanted(pair))
}

/// The first word that was read as a name without a value, unless the `existing` object has that name already.
pub fn stray(words: &[Word], statement: &Statement, existing: Option<&Element>) -> Option<Slip> {
    let has_bare_name = |element: &Element, name: &str| {
        has_pair(element, |pair| pair.attr("name") == Some(name) && pair.attr("value").is_none())
    };
    // A member or the object itself may have the same name.
    let index = words.iter().rposition(|word| has_bare_name(&statement.element, &word.text))?;
    let is_stray = |word: &&Word| has_bare_name(&statement.element, &word.text);
    let first = index + 1 - words[..=index].iter().rev().take_while(is_stray).count();
    let word = &words[first];

    if existing.is_some_and(|element| has_bare_name(element, &word.text)) {
        return None;
    }
    Some(explain_stray(&words[first.saturating_sub(1)], word))
}

/// The likely meaning of a word without a value.
pub fn explain_stray(previous: &Word, word: &Word) -> Slip {
    let name = &word.text;
    let is_unit = crm_core::scalar::milliseconds(&format!("1{name}")).is_some()
        && !crate::check::is_misread_duration(&format!("1{name}"));

    let help = if is_unit && previous.text.ends_with(|c: char| c.is_ascii_digit()) {
        format!("remove the space before it: {}{name}", previous.text)
    } else if Kind::from_keyword(name).is_some_and(|kind| kind != Kind::Monitor) {
        "it begins a new statement; remove the backslash at the end of the line before it".into()
    } else if meta::is_known(name) {
        format!("write 'meta {name}=VALUE'")
    } else {
        stray_word(name)
            .unwrap_or_else(|| "write NAME=VALUE, and put a value with spaces in quotes".into())
    };
    Slip {
        span: word.span.clone(),
        text: format!("'{name}' is neither a keyword nor NAME=VALUE"),
        help,
    }
}

/// The first assignment that has no effect where it stands, unless the `existing` object has it already: a meta attribute
/// without `meta`, or the first of two values for one attribute of an operation.
pub fn misplaced(
    words: &[Word],
    statement: &Statement,
    existing: Option<&Element>,
) -> Option<Slip> {
    let mut section = "";
    let mut names = Vec::new();

    for word in words
        .iter()
        .skip(2)
        .filter(|_| statement.kind.is_resource() || statement.kind == Kind::Template)
    {
        let is_keyword = |keyword: &&&str| !word.quoted && word.text.eq_ignore_ascii_case(keyword);
        if let Some(keyword) = SECTION_WORDS.iter().find(is_keyword) {
            section = keyword;
            names.clear();
        }
        let Some((name, _)) = word.text.split_once('=') else { continue };

        let is_in_operation = section == "op";
        if is_in_operation && names.contains(&name) {
            let text = format!("the operation has {name} twice");
            let help = "remove one, or begin the next operation with 'op'".into();
            return Some(Slip { span: word.span.clone(), text, help });
        }
        names.push(name);

        let lacks_keyword =
            is_in_operation || (section.is_empty() && statement.kind.is_container());
        let is_parameter = |element: &Element| {
            let mut sets = element.descendants().filter(|set| set.name() == "instance_attributes");
            sets.any(|set| has_pair(set, |pair| pair.attr("name") == Some(name)))
        };
        let is_new = is_parameter(&statement.element) && !existing.is_some_and(is_parameter);
        if lacks_keyword && is_new && is_only_meta(name) {
            return Some(without_meta(word, name));
        }
    }
    None
}

/// Whether a name means something only as a meta attribute of a resource. Old operations could have `requires`.
pub fn is_only_meta(name: &str) -> bool {
    meta::is_known(name) && !OP_ATTRIBUTES.contains(&name) && name != "requires"
}

fn without_meta(word: &Word, name: &str) -> Slip {
    Slip {
        span: word.span.clone(),
        text: format!("{name} is a meta attribute, and has no effect here"),
        help: format!("write 'meta {}'", word.text),
    }
}
