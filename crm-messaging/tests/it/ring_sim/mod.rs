//! Rings driven through faults from seeds, with invariants checked after every step.

mod changes;
mod copies;
mod faults;
mod figures;
mod links;
mod networks;
mod options;
mod outsiders;
mod trouble;
