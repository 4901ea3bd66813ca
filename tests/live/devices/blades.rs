//! A chassis with blades, by telnet: the command line of IBM's BladeCenter.

use std::net::TcpStream;
use std::sync::Arc;

use super::apc::{BY_KEY, Keys};
use super::outlets::{Mood, Outlets};
use super::place::{Device, Place, params, serve};

const USER: &str = "USERID";
const PASSWORD: &str = "PASSW0RD";

/// The chassis; a blade is an outlet.
pub fn by_telnet(place: &Place, mood: Mood) -> Result<Device, String> {
    let blades = Outlets::new(mood);
    let shared = Arc::clone(&blades);
    let port = serve(move |stream| _ = commands(&stream, &shared))?;
    let telnet = place.program("telnet")?;
    let password = if mood == Mood::Denies { "wrong" } else { PASSWORD };
    let params = params([
        ("ip", "127.0.0.1"),
        ("ipport", &port.to_string()),
        ("username", USER),
        ("password", password),
        ("telnet_path", &telnet.to_string_lossy()),
        // Blades need ten seconds to answer for their state, and these do not.
        ("power_wait", "1"),
    ]);
    let is_on = Box::new(move |blade: &str| blades.is_on(blade));
    Ok(Device { params, is_on, _programs: Vec::new() })
}

fn commands(stream: &TcpStream, blades: &Outlets) -> std::io::Result<()> {
    let mut keys = Keys::new(stream);
    keys.raw(&BY_KEY)?;
    loop {
        keys.say("\nusername: ")?;
        let user = keys.line()?.unwrap_or_default();
        keys.say(&format!("{user}\npassword: "))?;
        let password = keys.line()?.unwrap_or_default();
        if (&*user, &*password) == (USER, PASSWORD) {
            break;
        }
        keys.say("\nInvalid login!\n")?;
    }
    // The blade that commands are for; none: the chassis.
    let mut target: Option<String> = None;
    loop {
        let prompt = target.as_ref().map_or("system".into(), |n| format!("system:blade[{n}]"));
        keys.say(&format!("\n{prompt}> "))?;
        let typed = keys.line()?.unwrap_or_default();
        keys.say(&format!("{typed}\n"))?;
        let blade = typed.strip_prefix("env -T system:blade[").and_then(|t| t.strip_suffix(']'));
        let answer = match (&target, &*typed) {
            (_, "exit") => return Ok(()),
            (_, "env -T system") => {
                target = None;
                "OK".into()
            }
            _ if let Some(blade) = blade => match blades.is_on(blade) {
                Some(_) => {
                    target = Some(blade.to_owned());
                    "OK".into()
                }
                None => "The target bay is empty.".into(),
            },
            (None, "list -l 2") => {
                let line = |n: &String| format!("    blade[{n}]       Blade {n}\n");
                blades.all().keys().map(line).collect()
            }
            (Some(blade), "power -state") => {
                if blades.is_on(blade) == Some(true) { "On" } else { "Off" }.into()
            }
            (Some(blade), "power -on" | "power -off") => {
                blades.switch(blade, typed.ends_with("on"));
                "OK".into()
            }
            _ => "Command not recognized".to_owned(),
        };
        keys.say(&answer)?;
    }
}
