//! A power distribution unit of APC: the menus of its older firmware, and the command line of newer ones.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::Arc;

use super::outlets::{Mood, Outlets};
use super::place::{Device, Place, params, serve};

const USER: &str = "apc";
const PASSWORD: &str = "secret";
/// Telnet: this side echoes what is typed, and every key is sent at once.
pub const BY_KEY: [u8; 6] = [255, 251, 1, 255, 251, 3];
const CONTROL_C: u8 = 3;

/// The menus, by telnet.
pub fn by_telnet(place: &Place, mood: Mood) -> Result<Device, String> {
    let outlets = Outlets::new(mood);
    let shared = Arc::clone(&outlets);
    let port = serve(move |stream| _ = menus(&stream, &shared))?;
    let telnet = place.program("telnet")?;
    let password = if mood == Mood::Denies { "wrong" } else { PASSWORD };
    let params = params([
        ("ip", "127.0.0.1"),
        ("ipport", &port.to_string()),
        ("username", USER),
        ("password", password),
        ("telnet_path", &telnet.to_string_lossy()),
    ]);
    let is_on = Box::new(move |outlet: &str| outlets.is_on(outlet));
    Ok(Device { params, is_on, _programs: Vec::new() })
}

/// What somebody types.
pub struct Keys<'a> {
    stream: &'a TcpStream,
}

/// A line, or nothing if the key for the main menu was pressed.
type Typed = Option<String>;

impl<'a> Keys<'a> {
    /// Of somebody at the other end of a connection.
    pub fn new(stream: &'a TcpStream) -> Keys<'a> {
        Keys { stream }
    }

    /// Sends bytes as they are.
    pub fn raw(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        self.stream.write_all(bytes)
    }

    fn byte(&mut self) -> std::io::Result<u8> {
        let mut byte = [0];
        self.stream.read_exact(&mut byte)?;
        Ok(byte[0])
    }

    /// Shows lines.
    pub fn say(&mut self, text: &str) -> std::io::Result<()> {
        self.stream.write_all(text.replace('\n', "\r\n").as_bytes())
    }

    /// What is typed up to the end of a line.
    pub fn line(&mut self) -> std::io::Result<Typed> {
        let mut line = String::new();
        loop {
            match self.byte()? {
                // Telnet's own commands have three bytes, but for long ones that have an end.
                255 => match self.byte()? {
                    250 => while self.byte()? != 240 {},
                    251..=254 => _ = self.byte()?,
                    _ => {}
                },
                CONTROL_C => return Ok(None),
                b'\r' => return Ok(Some(line)),
                b'\n' | 0 => {}
                other => line.push(char::from(other)),
            }
        }
    }
}

/// Where in the menus somebody is.
#[derive(Clone)]
enum Screen {
    Main,
    Devices,
    Management,
    Outlets,
    Outlet(String),
    Control(String),
    Confirm(String, bool),
    Done(String),
}

fn menus(stream: &TcpStream, outlets: &Outlets) -> std::io::Result<()> {
    let mut keys = Keys::new(stream);
    keys.raw(&BY_KEY)?;
    loop {
        keys.say("\nUser Name : ")?;
        let user = keys.line()?.unwrap_or_default();
        keys.say(&format!("{user}\nPassword  : "))?;
        let password = keys.line()?.unwrap_or_default();
        if (&*user, &*password) == (USER, PASSWORD) {
            break;
        }
    }
    keys.say("******\n\nAmerican Power Conversion    Network Management Card AOS      v3.5.7\n")?;
    let mut screen = Screen::Main;
    loop {
        keys.say(&show(&screen, outlets))?;
        let Some(typed) = keys.line()? else {
            screen = Screen::Main;
            continue;
        };
        keys.say(&format!("{typed}\n"))?;
        screen = match (screen, &*typed) {
            (Screen::Main, "4") => return Ok(()),
            (Screen::Main, "1") => Screen::Devices,
            (Screen::Devices, "2") => Screen::Management,
            (Screen::Management, "1") => Screen::Outlets,
            (Screen::Outlets, name) if outlets.is_on(name).is_some() => Screen::Outlet(name.into()),
            (Screen::Outlet(name), "1") => Screen::Control(name),
            (Screen::Control(name), "1") => Screen::Confirm(name, true),
            (Screen::Control(name), "2") => Screen::Confirm(name, false),
            (Screen::Confirm(name, on), "YES") => {
                outlets.switch(&name, on);
                Screen::Done(name)
            }
            (Screen::Confirm(name, _) | Screen::Done(name), _) => Screen::Control(name),
            (here, _) => here,
        };
    }
}

fn show(screen: &Screen, outlets: &Outlets) -> String {
    let menu = |title: &str, lines: &[&str]| {
        let lines = (1..).zip(lines).map(|(number, line)| format!("     {number}- {line}\n"));
        format!(
            "\n------- {title} -------\n\n{}\n     <ESC>- Back, <ENTER>- Refresh\n> ",
            lines.collect::<String>()
        )
    };
    match screen {
        Screen::Main => menu("Control Console", &["Device Manager", "Network", "System", "Logout"]),
        Screen::Devices => menu(
            "Device Manager",
            &["Phase Management", "Outlet Management", "Power Supply Status"],
        ),
        Screen::Management => {
            menu("Outlet Management", &["Outlet Control/Configuration", "Outlet Restriction"])
        }
        Screen::Outlets => {
            let state = |on| if on { "ON" } else { "OFF" };
            let lines: Vec<String> = outlets
                .all()
                .iter()
                .map(|(n, on)| format!("Outlet {n}      {}", state(*on)))
                .collect();
            let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
            menu("Outlet Control/Configuration", &lines)
        }
        Screen::Outlet(name) => {
            menu(&format!("Outlet {name}"), &["Control Outlet", "Configure Outlet"])
        }
        Screen::Control(_) => menu("Control Outlet", &["Immediate On", "Immediate Off"]),
        Screen::Confirm(..) => "\n     Enter 'YES' to continue or <ENTER> to cancel : ".into(),
        Screen::Done(_) => {
            "\n     Command successfully issued.\n\n     Press <ENTER> to continue...".into()
        }
    }
}

/// The command line of newer firmware, for somebody who has logged in.
pub fn commands(mut stream: &TcpStream, outlets: &Outlets) -> std::io::Result<()> {
    let mut keys = std::io::BufRead::lines(std::io::BufReader::new(stream));
    let mut say = |text: &str| stream.write_all(text.as_bytes());
    say("\nSchneider Electric   Network Management Card AOS      v6.5.6\n\napc>")?;
    while let Some(line) = keys.next().transpose()? {
        // A terminal makes two ends of the one that agents send.
        let answer = match line.trim().split_once(' ') {
            None if line.trim().is_empty() => continue,
            None => return Ok(()),
            Some(("olStatus", _)) => {
                let state = |on| if on { "On" } else { "Off" };
                let lines = outlets.all().into_iter();
                let lines = lines.map(|(n, on)| format!(" {n}: Outlet {n}: {}\n", state(on)));
                format!("E000: Success\n{}", lines.collect::<String>())
            }
            Some((verb @ ("olOn" | "olOff"), name)) if outlets.is_on(name).is_some() => {
                outlets.switch(name, verb == "olOn");
                "E000: Success\n".into()
            }
            _ => "E102: Parameter Error\n".into(),
        };
        say(&format!("{answer}\napc>"))?;
    }
    Ok(())
}
