//! The `crm` command: its levels and commands, the prompt, and the overview as text.

mod abbreviations;
mod advice;
pub mod assess;
pub mod change;
pub mod command;
pub mod completion;
pub mod conf_file;
pub mod daemon;
mod dispatch;
pub mod editor;
pub mod failure;
pub mod help;
pub mod history;
mod import;
pub mod level;
pub mod levels;
mod lifecycle;
pub mod metrics;
pub mod overview;
pub mod pacemaker_report;
pub mod printer;
pub mod programs;
pub mod progress;
pub mod repl;
pub mod report;
mod request;
mod run;
pub mod session;
pub mod settings;
pub mod setup;
mod skill;
pub mod status;
pub mod table;
pub mod unit;
mod what_if;

pub use run::run;
