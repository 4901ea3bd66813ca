//! An uninterruptible power supply behind NUT's `upsd`, which speaks lines of text.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::sync::Arc;

use super::outlets::{Mood, Outlets};
use super::place::{Device, Place, free_port, params, serve};

const USER: &str = "monitor";
const PASSWORD: &str = "secret";
/// The machine that gets its power from it.
const MACHINE: &str = "1";

/// The power supply of one machine.
pub fn supply(place: &Place, mood: Mood) -> Result<Device, String> {
    let outlets = Outlets::new(mood);
    let shared = Arc::clone(&outlets);
    let port = match mood {
        Mood::Absent => free_port()?,
        _ => serve(move |stream| _ = answer(&stream, &shared))?,
    };
    let path = |name| place.program(name).map(|path| path.to_string_lossy().into_owned());
    let params = params([
        ("hostname", "n2"),
        ("ups", &format!("rack@127.0.0.1:{port}")),
        ("username", USER),
        ("password", if mood == Mood::Denies { "wrong" } else { PASSWORD }),
        ("upscmd", &path("upscmd")?),
        ("upsc", &path("upsc")?),
    ]);
    let is_on = Box::new(move |outlet: &str| outlets.is_on(outlet));
    Ok(Device { params, is_on, _programs: Vec::new() })
}

fn answer(mut stream: &TcpStream, outlets: &Outlets) -> std::io::Result<()> {
    let (mut user, mut password) = (String::new(), String::new());
    for line in BufReader::new(stream).lines() {
        let line = line?;
        let words: Vec<&str> = line.split(' ').collect();
        let text = match words[..] {
            ["USERNAME", name] => {
                user = name.into();
                "OK".into()
            }
            ["PASSWORD", word] => {
                password = word.into();
                "OK".into()
            }
            ["GET", "VAR", "rack", name @ "ups.status"] => {
                let state = if outlets.is_on(MACHINE) == Some(true) { "OL" } else { "OL OFF" };
                format!("VAR rack {name} \"{state}\"")
            }
            ["INSTCMD", ..] if (&*user, &*password) != (USER, PASSWORD) => {
                "ERR ACCESS-DENIED".into()
            }
            ["INSTCMD", "rack", order] => {
                let states: &[bool] = match order {
                    "load.off" => &[false],
                    "load.on" => &[true],
                    "shutdown.return" => &[false, true],
                    _ => &[],
                };
                states.iter().for_each(|on| outlets.switch(MACHINE, *on));
                if states.is_empty() { "ERR CMD-NOT-SUPPORTED" } else { "OK" }.into()
            }
            ["LOGOUT"] => return stream.write_all(b"OK Goodbye\n"),
            _ => "ERR UNKNOWN-COMMAND".to_owned(),
        };
        stream.write_all(format!("{text}\n").as_bytes())?;
    }
    Ok(())
}
