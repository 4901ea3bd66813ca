//! The words in which problems, the overview and all front ends describe times, names, states and results.

mod names;
mod results;
mod state;
mod time;

pub use names::{FEW, node_list};
pub use results::{
    exit_status_text, exit_text, failed_operations, failure_statement, failure_summary,
    failure_text, is_masked, result_text, status_text, status_words,
};
pub use state::{agent_name, configured_role, is_active, node_state_words, printable_id};
pub use time::{ago, ctime, duration, duration_in, offset_time};
