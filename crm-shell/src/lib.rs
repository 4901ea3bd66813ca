//! The `crm` command: its levels and commands, the prompt, the overview, and the demo.

mod abbreviations;
mod advice;
pub mod command;
pub mod completion;
pub mod conflict;
pub mod demo;
mod dispatch;
pub mod editor;
pub mod failure;
pub mod help;
pub mod history;
pub mod level;
pub mod levels;
mod notation;
pub mod overview;
pub mod pacemaker_report;
pub mod places;
pub mod printer;
pub mod programs;
pub mod progress;
pub mod repl;
pub mod revision;
mod run;
pub mod session;
pub mod settings;
pub mod since;
mod skill;
pub mod status;
pub mod table;
pub mod unit;
pub mod what_if;

pub use run::run;
