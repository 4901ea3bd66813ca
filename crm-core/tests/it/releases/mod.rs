//! The rules that changed between Pacemaker 2.1.6 and 2.1.9: for each a small cluster, with its result under every release.

mod actions;
mod placement;
mod promotion;
mod reading;
mod scene;
