//! Devices that speak SNMP (versions 1 and 2c): a power distribution unit of APC, and a switch whose ports can be
//! taken down, and a chassis with blades. The agent knows what `snmpget`, `snmpwalk` and `snmpset` ask for.

use std::collections::BTreeMap;
use std::net::UdpSocket;
use std::sync::Arc;

use super::outlets::{Mood, Outlets};
use super::place::{Device, Place, params};

const COMMUNITY: &[u8] = b"private";
const SYSTEM: &str = "1.3.6.1.2.1.1.2.0";

const INTEGER: u8 = 0x02;
const STRING: u8 = 0x04;
const NULL: u8 = 0x05;
const OID: u8 = 0x06;
const SEQUENCE: u8 = 0x30;
const NEXT: u8 = 0xa1;
const RESPONSE: u8 = 0xa2;
const SET: u8 = 0xa3;
const NO_SUCH_INSTANCE: u8 = 0x81;
const END_OF_TREE: u8 = 0x82;
/// The error of version 1 for both.
const NO_SUCH_NAME: u8 = 2;

type Name = Vec<u32>;
/// An encoded value by its name.
type Tree = BTreeMap<Name, Vec<u8>>;

/// What a device shows, and where its outlets are switched.
struct Model {
    /// What it is.
    system: &'static str,
    names: &'static str,
    states: &'static str,
    orders: &'static str,
    /// The numbers for on and off.
    numbers: [u8; 2],
}

const RACK_PDU: Model = Model {
    system: "1.3.6.1.4.1.318.1.3.4.5",
    names: "1.3.6.1.4.1.318.1.1.12.3.5.1.1.2",
    states: "1.3.6.1.4.1.318.1.1.12.3.5.1.1.4",
    orders: "1.3.6.1.4.1.318.1.1.12.3.3.1.1.4",
    numbers: [1, 2],
};

const SWITCH: Model = Model {
    system: "1.3.6.1.4.1.9.1.1",
    names: "1.3.6.1.2.1.2.2.1.2",
    states: "1.3.6.1.2.1.2.2.1.7",
    orders: "1.3.6.1.2.1.2.2.1.7",
    numbers: [1, 2],
};

const CHASSIS: Model = Model {
    system: "1.3.6.1.4.1.2.3.51.2",
    names: "1.3.6.1.4.1.2.3.51.2.22.1.5.1.1.6",
    states: "1.3.6.1.4.1.2.3.51.2.22.1.5.1.1.4",
    orders: "1.3.6.1.4.1.2.3.51.2.22.1.6.1.1.7",
    numbers: [1, 0],
};

/// A power distribution unit.
pub fn power(place: &Place, mood: Mood) -> Result<Device, String> {
    device(place, mood, &RACK_PDU)
}

/// A switch.
pub fn fabric(place: &Place, mood: Mood) -> Result<Device, String> {
    device(place, mood, &SWITCH)
}

/// A chassis; a blade is an outlet.
pub fn blades(place: &Place, mood: Mood) -> Result<Device, String> {
    device(place, mood, &CHASSIS)
}

fn device(place: &Place, mood: Mood, model: &'static Model) -> Result<Device, String> {
    let outlets = Outlets::new(mood);
    let socket = UdpSocket::bind("127.0.0.1:0").map_err(|e| e.to_string())?;
    let port = socket.local_addr().map_err(|e| e.to_string())?.port();
    let shared = Arc::clone(&outlets);
    std::thread::spawn(move || {
        let mut packet = [0; 1500];
        while let Ok((length, from)) = socket.recv_from(&mut packet) {
            // Who says something else is not answered, as by real ones.
            if let Some(answer) = answer(&packet[..length], model, &shared) {
                let _ = socket.send_to(&answer, from);
            }
        }
    });
    let path = |name| place.program(name).map(|path| path.to_string_lossy().into_owned());
    let community = if mood == Mood::Denies { "public" } else { "private" };
    let params = params([
        ("ip", "127.0.0.1"),
        ("ipport", &port.to_string()),
        ("community", community),
        ("snmpget_path", &path("snmpget")?),
        ("snmpset_path", &path("snmpset")?),
        ("snmpwalk_path", &path("snmpwalk")?),
    ]);
    let is_on = Box::new(move |outlet: &str| outlets.is_on(outlet));
    Ok(Device { params, is_on, _programs: Vec::new() })
}

fn name(text: &str) -> Name {
    text.split('.').filter_map(|part| part.parse().ok()).collect()
}

fn tree(model: &Model, outlets: &Outlets) -> Tree {
    let mut tree = Tree::from([(name(SYSTEM), field(OID, &encoded(&name(model.system))))]);
    for (outlet, on) in outlets.all() {
        let at = |table: &str| name(&format!("{table}.{outlet}"));
        tree.insert(at(model.names), field(STRING, format!("Outlet {outlet}").as_bytes()));
        let number = model.numbers[usize::from(!on)];
        for table in [model.states, model.orders] {
            tree.insert(at(table), field(INTEGER, &[number]));
        }
    }
    tree
}

fn answer(packet: &[u8], model: &Model, outlets: &Outlets) -> Option<Vec<u8>> {
    let mut message = Fields(Fields(packet).take(SEQUENCE)?);
    let version = message.take(INTEGER)?.to_vec();
    if message.take(STRING)? != COMMUNITY {
        return None;
    }
    let (kind, request) = message.next()?;
    let mut request = Fields(request);
    let number = request.take(INTEGER)?.to_vec();
    // Two numbers that mean nothing in a question.
    request.next()?;
    request.next()?;
    let mut variables = Fields(request.take(SEQUENCE)?);
    let (mut found, mut error) = (Vec::new(), 0);
    while let Some((_, variable)) = variables.next() {
        let mut variable = Fields(variable);
        let asked = decoded(variable.take(OID)?);
        let (_, value) = variable.next()?;
        if kind == SET {
            order(&asked, value, model, outlets);
        }
        let tree = tree(model, outlets);
        let known = match kind {
            NEXT => tree.range(asked.clone()..).find(|(name, _)| **name != asked),
            _ => tree.get_key_value(&asked),
        };
        let known = known.map(|(name, value)| (name.clone(), value.clone()));
        let (name, value) = known.unwrap_or_else(|| {
            // Version 1 has no values that say so.
            error = if version == [0] { NO_SUCH_NAME } else { 0 };
            let nothing = if kind == NEXT { END_OF_TREE } else { NO_SUCH_INSTANCE };
            (asked, field(if error == 0 { nothing } else { NULL }, &[]))
        });
        found.extend(field(SEQUENCE, &[field(OID, &encoded(&name)), value].concat()));
    }
    let response = [
        field(INTEGER, &number),
        field(INTEGER, &[error]),
        field(INTEGER, &[u8::from(error != 0)]),
        field(SEQUENCE, &found),
    ];
    let message =
        [field(INTEGER, &version), field(STRING, COMMUNITY), field(RESPONSE, &response.concat())];
    Some(field(SEQUENCE, &message.concat()))
}

fn order(asked: &Name, value: &[u8], model: &Model, outlets: &Outlets) {
    let table = name(model.orders);
    if let (Some([outlet]), Some(number)) = (asked.strip_prefix(&table[..]), value.last()) {
        outlets.switch(&outlet.to_string(), *number == model.numbers[0]);
    }
}

/// Fields, one after the other: kind, length, content.
struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    fn next(&mut self) -> Option<(u8, &'a [u8])> {
        let (&[kind, length], mut rest) = self.0.split_first_chunk()?;
        let mut length = usize::from(length);
        if length > 127 {
            let (long, after) = rest.split_at_checked(length - 128)?;
            length = long.iter().fold(0, |length, byte| length * 256 + usize::from(*byte));
            rest = after;
        }
        let (content, rest) = rest.split_at_checked(length)?;
        self.0 = rest;
        Some((kind, content))
    }

    fn take(&mut self, wanted: u8) -> Option<&'a [u8]> {
        self.next().filter(|(kind, _)| *kind == wanted).map(|(_, content)| content)
    }
}

fn field(kind: u8, content: &[u8]) -> Vec<u8> {
    let length = u16::try_from(content.len()).unwrap_or(u16::MAX).to_be_bytes();
    let mut field = vec![kind];
    match length {
        [0, short] if short < 128 => field.push(short),
        [high, low] => field.extend([0x82, high, low]),
    }
    field.extend(content);
    field
}

/// A name in bytes: the first two numbers in one, the others in groups of seven bits.
fn encoded(name: &[u32]) -> Vec<u8> {
    let first = name[0] * 40 + name[1];
    let mut bytes = Vec::new();
    for number in std::iter::once(first).chain(name[2..].iter().copied()) {
        let groups = (0..5).rev().map(|at| (at, number >> (7 * at)));
        for (at, group) in groups.filter(|(at, group)| *at == 0 || *group > 0) {
            let more = if at == 0 { 0 } else { 0x80 };
            bytes.push(u8::try_from(group & 0x7f).unwrap_or(0) | more);
        }
    }
    bytes
}

fn decoded(bytes: &[u8]) -> Name {
    let (mut name, mut number) = (Name::new(), 0);
    for byte in bytes {
        number = (number << 7) | u32::from(byte & 0x7f);
        if byte & 0x80 == 0 {
            if name.is_empty() {
                let first = (number / 40).min(2);
                name.push(first);
                number -= first * 40;
            }
            name.push(std::mem::take(&mut number));
        }
    }
    name
}
