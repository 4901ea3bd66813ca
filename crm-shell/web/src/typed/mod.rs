//! Objects of the configuration as typed JSON.
//!
//! An object is written into its element in place, field by field. Whatever its type does not describe, such as IDs,
//! comments and sets with rules, therefore stays as it is.

use crm_core::cib::Element;
use crm_language::Kind;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// A value that an element describes.
pub(crate) trait Part: PartialEq + Sized {
    fn read(element: &Element) -> Self;

    /// Changes only what differs.
    fn write(&self, element: &mut Element);
}

/// Declares a [`Part`]: its required fields, its optional ones, and for each where the element has it.
macro_rules! part {
    (
        $(#[$about:meta])* $name:ident
        { $($(#[$doc:meta])* $field:ident: $type:ty = $place:expr,)* }
        { $($(#[$optional_doc:meta])* $optional:ident: $optional_type:ty = $optional_place:expr,)* }
    ) => {
        $(#[$about])*
        #[derive(PartialEq, serde::Deserialize, serde::Serialize, schemars::JsonSchema)]
        #[serde(deny_unknown_fields)]
        pub(crate) struct $name {
            $($(#[$doc])* $field: $type,)*
            $(
                $(#[$optional_doc])*
                #[serde(default, skip_serializing_if = "super::is_default")]
                $optional: $optional_type,
            )*
        }

        impl super::Part for $name {
            fn read(element: &crm_core::cib::Element) -> $name {
                $name {
                    $($field: super::places::Place::read(&$place, element),)*
                    $($optional: super::places::Place::read(&$optional_place, element),)*
                }
            }

            fn write(&self, element: &mut crm_core::cib::Element) {
                $(super::places::Place::write(&$place, &self.$field, element);)*
                $(super::places::Place::write(&$optional_place, &self.$optional, element);)*
            }
        }
    };
}

/// Declares the type of a field `kind`, whose words are the keywords of the language.
macro_rules! kinds {
    ($name:ident: $first:ident $first_word:literal $(, $kind:ident $word:literal)*) => {
        #[derive(PartialEq, serde::Deserialize, serde::Serialize, schemars::JsonSchema)]
        enum $name {
            #[serde(rename = $first_word)]
            $first,
            $(#[serde(rename = $word)] $kind,)*
        }

        impl super::places::Place<$name> for super::places::Tag {
            fn read(&self, _element: &crm_core::cib::Element) -> $name {
                $(if _element.name() == crm_language::Kind::$kind.tag() {
                    return $name::$kind;
                })*
                $name::$first
            }

            fn write(&self, kind: &$name, element: &mut crm_core::cib::Element) {
                element.rename(match kind {
                    $name::$first => crm_language::Kind::$first.tag(),
                    $($name::$kind => crm_language::Kind::$kind.tag(),)*
                });
            }
        }
    };
}

/// Declares a choice of parts that their field `kind` tells apart. The last takes the elements that no other names.
macro_rules! choice {
    ($(#[$about:meta])* $name:ident: $($part:ident $tags:pat),*) => {
        $(#[$about])*
        #[derive(PartialEq, serde::Deserialize, serde::Serialize, schemars::JsonSchema)]
        #[serde(untagged)]
        #[allow(clippy::enum_variant_names, reason = "each variant has the name of its type")]
        pub(crate) enum $name {
            $($part(Box<$part>),)*
        }

        impl super::Part for $name {
            fn read(element: &crm_core::cib::Element) -> $name {
                match element.name() {
                    $($tags => $name::$part(Box::new(<$part as super::Part>::read(element))),)*
                }
            }

            fn write(&self, element: &mut crm_core::cib::Element) {
                match self {
                    $($name::$part(part) => super::Part::write(&**part, element),)*
                }
            }
        }
    };
}

pub(crate) mod constraints;
mod places;
pub(crate) mod resources;
pub(crate) mod settings;

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The conversions of one type.
struct Conversions {
    read: fn(&Element) -> serde_json::Result<Value>,
    write: fn(Value, &mut Element) -> serde_json::Result<()>,
}

fn conversions(kind: Kind) -> Conversions {
    fn of<T: Part + Serialize + DeserializeOwned>() -> Conversions {
        Conversions {
            read: |element| serde_json::to_value(T::read(element)),
            write: |value, element| serde_json::from_value(value).map(|it: T| it.write(element)),
        }
    }
    match kind {
        _ if kind.is_resource() => of::<resources::Resource>(),
        _ if kind.is_constraint() => of::<constraints::Constraint>(),
        _ if kind.is_set() => of::<settings::Settings>(),
        Kind::Node => of::<settings::NodeEntry>(),
        Kind::Tag => of::<settings::ResourceTag>(),
        Kind::Alert => of::<settings::Alert>(),
        Kind::Fencing => of::<settings::FencingTopology>(),
        _ => of::<settings::Acl>(),
    }
}

/// An object as JSON.
///
/// # Errors
/// Those of the serializer.
pub fn read(kind: Kind, element: &Element) -> serde_json::Result<Value> {
    (conversions(kind).read)(element)
}

/// Makes an element say what the JSON of an object says. Added parts have no IDs, and members only their IDs.
///
/// # Errors
/// The value is not of the type that objects of this kind have.
pub fn write(kind: Kind, value: Value, element: &mut Element) -> serde_json::Result<()> {
    (conversions(kind).write)(value, element)
}
