//! The only unsafe code of this crate.

#![allow(unsafe_code)]

/// Removes variables from the environment of this process. Does nothing once it has a second thread.
pub(crate) fn remove_variables(names: &[&str]) {
    if std::fs::read_dir("/proc/self/task").is_ok_and(|threads| threads.count() == 1) {
        for name in names {
            // SAFETY: there is no other thread that could access the environment, or start one that does.
            unsafe { std::env::remove_var(name) };
        }
    }
}
