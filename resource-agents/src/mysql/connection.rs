//! A client program that stays connected. That saves a start and a login for each statement, and still works when the
//! server has no free connection.
//!
//! The program's output does not show where an answer ends. So [`Connection::ask`] follows the statements with a query
//! for the marker [`END`], and reads up to that. After an SQL error the program exits instead, and
//! [`Connection::error_output`] has the message.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::process::{Child, Command};

/// The column and the value of the result that follows each answer.
const END: &str = "end_of_answer";

/// The running program. It exits at the first error.
pub struct Connection {
    program: Child,
}

impl Connection {
    /// Starts a client whose standard streams are pipes.
    pub fn open(mut client: Command) -> io::Result<Self> {
        // The server's default could leave a transaction open from one statement to the next.
        client.arg("--init-command=SET autocommit=1");
        client.args(["--unbuffered", "--skip-reconnect", "--skip-force"]);
        client.spawn().map(|program| Self { program })
    }

    /// Runs statements, and returns their output.
    pub fn ask(&mut self, statements: &str) -> io::Result<String> {
        let input = self.program.stdin.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
        writeln!(input, "{statements};\nSELECT '{END}';")?;

        let mut output =
            BufReader::new(self.program.stdout.as_mut().ok_or(io::ErrorKind::BrokenPipe)?);
        let end = format!("{END}\n{END}\n");
        let mut received = Vec::new();
        while output.read_until(b'\n', &mut received)? > 0 {
            if let Some(answer) = received.strip_suffix(end.as_bytes()) {
                return Ok(String::from_utf8_lossy(answer).into_owned());
            }
        }
        Err(io::ErrorKind::UnexpectedEof.into())
    }

    /// Ends the program, and returns its standard error.
    pub fn error_output(mut self) -> io::Result<String> {
        drop(self.program.stdin.take());

        let mut output = Vec::new();
        self.program.stderr.take().ok_or(io::ErrorKind::BrokenPipe)?.read_to_end(&mut output)?;
        Ok(String::from_utf8_lossy(&output).into_owned())
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        // `wait` first closes the program's input, which makes it log out and exit.
        let _ = self.program.wait();
    }
}
