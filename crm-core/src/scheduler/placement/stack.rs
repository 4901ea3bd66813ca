//! Stack space for recursion that follows colocations.
//!
//! Placement recurses once per link of a colocation chain, and the members of a group form such a chain, so the
//! configuration decides the depth. A stack overflow cannot be caught: it would abort the daemon of each coordinator
//! in turn. [`with_room`] therefore continues on a new stack before the current one is used up. The caller waits
//! meanwhile, so nothing runs concurrently and the result is the same.

use std::cell::Cell;

/// How much of the caller's stack may be used. Its size is unknown; Rust gives a thread 2 MiB.
const BORROWED: usize = 512 << 10;
/// The size of each further stack.
const SEGMENT: usize = 8 << 20;
/// What is kept free at the end of a further stack, for the calls between two checks.
const MARGIN: usize = 1 << 20;

thread_local! {
    /// The address at which the recursion began on this thread, and how many bytes it may use from there.
    static EXTENT: Cell<Option<(usize, usize)>> = const { Cell::new(None) };
}

/// Marks the outermost call on a thread. Dropping it forgets the extent, also when a panic unwinds.
struct Outermost;

impl Outermost {
    fn begin(room: usize) -> Outermost {
        EXTENT.set(Some((position(), room)));
        Outermost
    }
}

impl Drop for Outermost {
    fn drop(&mut self) {
        EXTENT.set(None);
    }
}

/// An address in the current stack frame.
fn position() -> usize {
    let marker = 0_u8;
    std::ptr::from_ref(std::hint::black_box(&marker)).addr()
}

/// Runs one level of a recursion, on a new stack if the current one is nearly used up.
///
/// # Panics
/// If the system refuses a thread. The daemon reports that as a failure of the scheduler and keeps running.
pub(super) fn with_room<T: Send>(level: impl FnOnce() -> T + Send) -> T {
    match EXTENT.get() {
        Some((start, room)) if start.abs_diff(position()) < room => level(),
        Some(_) => on_new_stack(level),
        None => {
            let _outermost = Outermost::begin(BORROWED);
            level()
        }
    }
}

#[cold]
fn on_new_stack<T: Send>(level: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| {
        let builder = std::thread::Builder::new().name("placement".into()).stack_size(SEGMENT);
        let thread = builder.spawn_scoped(scope, || {
            let _outermost = Outermost::begin(SEGMENT - MARGIN);
            level()
        });
        match thread {
            Ok(thread) => thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
            Err(error) => panic!("no stack for a long chain of colocations: {error}"),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Uses at least 1 KiB of stack per level.
    fn descend(levels: usize, at_bottom: fn()) -> usize {
        let frame = std::hint::black_box([1_u8; 1024]);
        if levels == 0 {
            at_bottom();
            return 0;
        }
        with_room(|| descend(levels - 1, at_bottom)) + usize::from(std::hint::black_box(&frame)[0])
    }

    #[test]
    fn recursion_continues_over_several_stacks() {
        assert_eq!(descend(20_000, || {}), 20_000);
    }

    #[test]
    fn a_panic_on_a_further_stack_reaches_the_caller() {
        let panic = std::panic::catch_unwind(|| descend(2000, || panic!("bottom"))).unwrap_err();
        assert_eq!(panic.downcast_ref(), Some(&"bottom"));
        assert_eq!(EXTENT.get(), None);
    }
}
