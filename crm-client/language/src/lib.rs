//! The crm language: statements to elements of the CIB, and back; the configuration that they make,
//! its checks and what can be said about it.
//!
//! The grammar reads no file, no clock and no agent. What it must know of the world
//! comes through [`World`]. One grammar serves parsing, messages, completion and highlighting:
//! while it reads, it notes what each place wanted and what each word was ([`Notes`]).

mod acl;
pub mod agents;
mod attributes;
pub mod catalog;
pub mod check;
pub mod configuration;
mod constraint;
pub mod definitions;
pub mod described;
pub mod diff;
pub mod draft;
pub mod export;
mod grammar;
pub mod graph;
mod ids;
mod input;
pub mod legacy;
pub mod lint;
pub mod message;
pub mod meta;
pub mod notation;
mod partners;
mod print;
pub mod properties;
pub mod reference;
mod resource;
mod revise;
mod roundtrip;
pub mod secrets;
mod settings;
mod slips;
mod statement;
mod token;
mod typed;
pub mod units;
pub mod visible;
pub mod vocabulary;
pub mod wizard;
pub mod written;

pub use attributes::numeric_score;
pub use crm_core::scalar::secret::matches_glob;
pub use grammar::{parse, synopsis};
pub use ids::{IdStore, assign, automatic, is_reference};
pub use input::{Class, Expect, Fault, NoWorld, Notes, SchemaVersion, World};
pub use print::{MASK, Style, agent, as_xml, pair, xml_lines};
pub use revise::Seen;
pub use roundtrip::{normalized, same, text, text_noting};
pub use statement::{Reference, Statement, is_identifier, is_member, is_object_id, unfit};
pub use token::{Content, Line, Word, continues, is_bare, lines, quote, quote_word, words};
pub use typed::without_secrets;
pub use vocabulary::Kind;

#[cfg(test)]
mod saving_tests;
#[cfg(test)]
mod tests;
