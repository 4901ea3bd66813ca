//! Values that a statement has declared as secrets, with `${env:NAME}` or `${file:PATH}`.
//!
//! The CIB has the value itself, and its schema allows no further attribute. The ID of the pair or recipient therefore
//! ends with what the statement said. So the declaration stays with the value in every revision, backup and partial view,
//! and older releases keep it.

use crate::cib::Element;
use crate::cib::remote::imply_action_meta;
use crate::scalar::secret::DECLARED;

/// It is followed by the declaration, in which `.XX` stands for a byte that an ID cannot have.
const MARK: &str = "..declared..";

/// Whether an element is of a kind that can hold a secret.
pub fn has_value(element: &Element) -> bool {
    matches!(element.name(), "nvpair" | "recipient")
}

/// Whether its ID has a declaration.
pub fn is_marked(element: &Element) -> bool {
    element.id().is_some_and(|id| id.contains(MARK))
}

/// Whether its value is a secret because of its declaration.
pub fn is_secret(element: &Element) -> bool {
    is_marked(element) && !element.attr("value").is_some_and(is_address)
}

/// Whether a value is an IP address or network, which a reference does not make a secret.
pub fn is_address(value: &str) -> bool {
    let (address, prefix) = value.split_once('/').unwrap_or((value, "0"));
    address.parse::<std::net::IpAddr>().is_ok() && prefix.parse::<u8>().is_ok()
}

/// An ID without its mark.
pub fn plain_id(id: &str) -> &str {
    id.split_once(MARK).map_or(id, |(plain, _)| plain)
}

/// The value as it was written, with its references.
pub fn declaration(element: &Element) -> Option<String> {
    let mut parts = element.id()?.split_once(MARK)?.1.split('.');
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (code, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(code, 16).ok()?);
        bytes.extend(rest.bytes());
    }
    String::from_utf8(bytes).ok()
}

/// Sets or removes the declaration of an element that has an ID.
pub fn mark(element: &mut Element, declaration: Option<&str>) {
    let Some(mut id) = element.id().map(|id| plain_id(id).to_string()) else { return };
    id.extend(declaration.map(|_| MARK));
    for byte in declaration.unwrap_or_default().bytes() {
        match byte.is_ascii_alphanumeric() || byte == b'_' {
            true => id.push(byte.into()),
            false => id.push_str(&format!(".{byte:02x}")),
        }
    }
    element.set_attr("id", id);
}

/// A command line without the declared secrets of the document that it has produced. Their names need not look secret.
pub fn conceal(command: &str, cib: &Element) -> String {
    let all = cib.child("configuration").into_iter().flat_map(Element::descendants);
    let values =
        all.filter(|pair| has_value(pair) && is_secret(pair)).filter_map(|pair| pair.attr("value"));
    crate::scalar::secret::without_values(command, values)
}

/// Lists the declared parameters of each resource in a meta attribute of the scheduler's input.
pub fn tell_executors(input: &mut Element) {
    let section = input.at(&["configuration", "resources"]).cloned();
    for resource in section
        .iter()
        .flat_map(Element::descendants)
        .filter(|it| matches!(it.name(), "primitive" | "template"))
    {
        let pairs = resource.children_named("instance_attributes").flat_map(Element::children);
        let names = Vec::from_iter(
            pairs.filter(|pair| is_secret(pair)).filter_map(|pair| pair.attr("name")),
        );
        let own = resource
            .id()
            .filter(|_| !names.is_empty())
            .and_then(|id| input.at_mut(&["configuration", "resources"])?.find_id_mut(id));
        own.into_iter().for_each(|it| {
            imply_action_meta(it, DECLARED.trim_start_matches("CRM_meta_"), &names.join(" "))
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_declaration_is_read_back_from_a_valid_id() {
        let mut pair = Element::new("nvpair").with("id", "a-url");
        for text in ["${env:HOOK}", "https://h/ü${file:../a.b}?x"] {
            mark(&mut pair, Some(text));
            assert_eq!(declaration(&pair).as_deref(), Some(text));
            assert!(
                pair.id().unwrap().chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
            );
        }
        mark(&mut pair, None);
        assert_eq!(pair.id(), Some("a-url"));
    }
}
