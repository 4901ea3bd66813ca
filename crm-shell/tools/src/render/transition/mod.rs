//! What will be done, and what was done in a simulation, as `crm_simulate` shows it.

mod actions;
mod scores;
mod steps;

pub use actions::{actions_element, summary_items};
pub use scores::{note_lines, score_element, score_text};
pub use steps::{change_element, change_items, step_element, step_part};
