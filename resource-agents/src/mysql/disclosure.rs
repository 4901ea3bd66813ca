//! Decides which of a server's text may leave it. Exit reasons and conditions reach mail, chats and reports.
//!
//! Numbers, GTIDs, and the names of tables, accounts, options and files may leave. So may the answers to the agent's
//! own administrative statements. An application's statements and values must not, and any other message may quote
//! them.
//!
//! So an error is reported by its number ([`describe`], [`ThreadError`]), and a line of a log is cut before the first
//! text that may be data ([`excerpt`]).

use std::fmt;

/// The longest name that is passed on, in bytes.
const MAX_NAME: usize = 130;
/// In a log, a quotation after one of these words is a name.
const NAME_FOLLOWS: [&str; 6] = ["variable", "option", "file", "directory", "table", "plugin"];
/// With these, servers begin a statement or a row that is not in quotes.
const DATA_FOLLOWS: [&str; 5] = ["query:", "tuple", "record(", "record:", "{"];

/// The error of a replication thread, without the server's message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ThreadError {
    /// The server's error number.
    pub number: u32,
    /// The table of a row event.
    table: Option<String>,
}

impl ThreadError {
    /// Returns `None` for the number 0, which means that there is no error.
    pub fn new(number: u32, message: &str) -> Option<Self> {
        (number != 0).then(|| Self { number, table: table_of_row_event(message) })
    }

    /// Whether the applier cannot read its relay log.
    pub fn concerns_relay_log(&self) -> bool {
        matches!(self.number, 1594 | 13121)
    }
}

impl fmt::Display for ThreadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&describe(self.number))?;
        if let Some(table) = &self.table {
            write!(f, " on {table}")?;
        }
        Ok(())
    }
}

/// An error number, with its meaning if it is a common one.
pub fn describe(number: u32) -> String {
    let meaning = match number {
        1032 => "row not found",
        1040 => "too many connections",
        1044 | 1045 | 1130 | 1142 | 1227 | 1698 => "access denied",
        1007 | 1050 => "already exists",
        1049 | 1051 | 1146 => "no such table or database",
        1062 => "duplicate key",
        1205 => "lock wait timeout",
        1236 | 13114 => "the primary cannot send the requested binary log",
        1396 => "account change failed",
        1451 | 1452 => "foreign key violation",
        1593 | 13117 => "fatal error, such as equal server IDs",
        1594 | 13121 => "the relay log is damaged or missing",
        1950 => "GTID out of order",
        2002 | 2003 => "cannot connect",
        2005 => "unknown host",
        2006 | 2013 => "connection lost",
        2026 => "TLS failure",
        _ => return format!("error {number}"),
    };
    format!("error {number} ({meaning})")
}

/// The table that an applier's error names. Only the fixed beginning of the message is read, which cannot contain a
/// value: `[Worker ...; ]Could not execute EVENT event on table TABLE; ...`.
fn table_of_row_event(message: &str) -> Option<String> {
    let message = match message.split_once("; ") {
        Some((worker, rest)) if worker.starts_with("Worker ") => rest,
        _ => message,
    };
    let (_event, rest) = message.strip_prefix("Could not execute ")?.split_once(' ')?;
    let (table, _) = rest.strip_prefix("event on table ")?.split_once(';')?;

    (table.len() <= MAX_NAME).then(|| table.to_owned())
}

/// A line of a log, up to the first quotation that is not a name.
pub fn excerpt(line: &str) -> String {
    let lower = line.to_ascii_lowercase();
    let unquoted_data = DATA_FOLLOWS.iter().filter_map(|marker| lower.find(marker));

    match unquoted_data.chain(first_quoted_value(&lower)).min() {
        Some(end) => format!("{}...", &line[..end]),
        None => line.to_owned(),
    }
}

/// The offset of the first quoted text that is not a name.
fn first_quoted_value(line: &str) -> Option<usize> {
    let mut closing_quote = None;
    for (offset, character) in line.char_indices() {
        let before = &line[..offset];
        match (closing_quote, character) {
            (Some(quote), _) if character == quote => closing_quote = None,
            // The value of an option.
            (Some(_), '=') => return Some(offset),
            // The apostrophe in a word such as "can't".
            (None, '\'') if before.ends_with('n') && line[offset..].starts_with("'t ") => {}
            (None, '\'' | '"') => {
                let before = before.trim_end_matches([' ', ':']);
                // The system's text for an error number, as in `(Errcode: 13 "Permission denied")`.
                let is_error_text =
                    before.trim_end_matches(|c: char| c.is_ascii_digit()).ends_with("(errcode: ");
                if !is_error_text && !NAME_FOLLOWS.iter().any(|word| before.ends_with(word)) {
                    return Some(offset);
                }
                closing_quote = Some(character);
            }
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replication_error_has_no_statement_and_no_value() {
        let row = "Could not execute Write_rows event on table s.t; Duplicate entry 'Example1'";
        let worker = format!("Worker 1 failed executing transaction 'a:5' at log b.1; {row}");
        let statement = format!("Error 'x' on query. Query: 'insert into t values (\"; {row}\")'");

        for (number, message, wanted) in [
            (1062, row, "error 1062 (duplicate key) on s.t"),
            (1062, &worker, "error 1062 (duplicate key) on s.t"),
            (1062, &statement, "error 1062 (duplicate key)"),
            (9999, "Example1", "error 9999"),
        ] {
            assert_eq!(ThreadError::new(number, message).unwrap().to_string(), wanted);
        }
        assert_eq!(ThreadError::new(0, ""), None);
    }

    #[test]
    fn a_logged_line_ends_before_its_first_value() {
        for (line, wanted) in [
            ("Can't open file: './é' (errno: 13)", "Can't open file: './é' (errno: 13)"),
            (
                "lost (Errcode: 13 \"Permission denied\")",
                "lost (Errcode: 13 \"Permission denied\")",
            ),
            ("unknown variable 'pasword=Example1'", "unknown variable 'pasword..."),
            ("1062 Duplicate entry 'Example1' for key", "1062 Duplicate entry ..."),
            ("Table 't' has x'4578'", "Table 't' has x..."),
            ("InnoDB: not found: TUPLE (2 fields): {[8]Example1}", "InnoDB: not found: ..."),
            ("failed. Query: insert into t values (4111)", "failed. ..."),
        ] {
            assert_eq!(excerpt(line), wanted);
        }
    }
}
