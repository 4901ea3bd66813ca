//! Standard output of the commands. A failed write is remembered, so that a truncated export does not end in a success.

use std::io::{self, ErrorKind, IsTerminal as _, Write as _};
use std::sync::OnceLock;

use crm_language::visible::visible;

static FIRST_FAILURE: OnceLock<String> = OnceLock::new();

/// Writes text at once. On a terminal, control characters are made visible.
///
/// # Errors
/// The text could not be written.
pub fn write(text: &str) -> io::Result<()> {
    let mut stream = io::stdout().lock();
    let text = if stream.is_terminal() { visible(text) } else { text.into() };

    let result = stream.write_all(text.as_bytes()).and_then(|()| stream.flush());

    // A reader such as `head` may close the pipe once it has enough.
    if let Err(error) = &result
        && error.kind() != ErrorKind::BrokenPipe
    {
        FIRST_FAILURE.get_or_init(|| error.to_string());
    }
    result
}

/// Clears the screen and moves the cursor to its top, if standard output is a terminal.
///
/// # Errors
/// The terminal could not be written to.
pub fn clear_screen() -> io::Result<()> {
    let mut stream = io::stdout().lock();
    if stream.is_terminal() {
        // Not flushed, so that the screen is not empty until the next text is ready.
        stream.write_all(b"\x1b[H\x1b[2J")?;
    }
    Ok(())
}

/// Why output of this process has been lost, if it has.
pub fn failure() -> Option<&'static str> {
    FIRST_FAILURE.get().map(String::as_str)
}
