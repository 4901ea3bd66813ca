//! A lights-out board that speaks IPMI over LAN: `ipmi_sim` of OpenIPMI, whose machine is a file.

use super::outlets::{LATE, Mood};
use super::place::{Device, Place, free_port, params, script, until};

const COMMANDS: &str = "mc_setbmc 0x20\n\
    mc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02 persist_sdr\n\
    sel_enable 0x20 1000 0x0a\n\
    mc_enable 0x20\n";

pub fn board(place: &Place, mood: Mood) -> Result<Device, String> {
    let room = place.room()?;
    let port = free_port()?;
    let (state, chassis) = (room.join("power"), room.join("chassis"));
    let (file, late) = (state.display().to_string(), LATE.as_secs());
    let switch = match mood {
        Mood::Lies => ":".to_owned(),
        Mood::Hangs => "sleep 3600".to_owned(),
        Mood::Late => format!("sleep {late}; echo $3 > {file}"),
        _ => format!("echo $3 > {file}"),
    };
    script(
        &chassis,
        &format!(
            "#!/bin/sh\ncase \"$1 $2\" in\n'get power') echo power:$(cat {file}) ;;\n\
             'set power') {switch} ;;\nesac\n"
        ),
    )?;
    let configuration = format!(
        "name \"n2\"\nset_working_mc 0x20\n startlan 1\n  addr 127.0.0.1 {port}\n  priv_limit admin\n  \
         allowed_auths_admin none md2 md5 straight\n  guid a123456789abcdefa123456789abcdef\n endlan\n \
         chassis_control \"{}\"\n user 1 true \"\" \"\" user 10 none md2 md5 straight\n \
         user 2 true \"admin\" \"secret\" admin 10 none md2 md5 straight\n",
        chassis.display()
    );
    for (name, text) in [("lan", &*configuration), ("commands", COMMANDS), ("power", "1\n")] {
        std::fs::write(room.join(name), text).map_err(|e| e.to_string())?;
    }
    let path = |name: &str| room.join(name).display().to_string();
    let words = ["-n", "-c", &path("lan"), "-f", &path("commands"), "-s", &path("")];
    let programs = vec![place.start(&room, "ipmi_sim", &words)?];
    let listens = || {
        // It has bound the port as soon as nobody else can.
        std::net::UdpSocket::bind(("127.0.0.1", port)).is_err()
    };
    until("ipmi_sim listens", listens)?;
    let params = params([
        ("ip", "127.0.0.1"),
        ("ipport", &port.to_string()),
        ("username", "admin"),
        ("password", if mood == Mood::Denies { "wrong" } else { "secret" }),
        ("lanplus", "1"),
        // The simulator knows no newer one.
        ("cipher", "3"),
        ("ipmitool_path", &place.program("ipmitool")?.to_string_lossy()),
        ("power_wait", "0"),
    ]);
    let is_on = Box::new(move |_: &str| {
        std::fs::read_to_string(&state).ok().map(|text| text.trim() == "1")
    });
    Ok(Device { params, is_on, _programs: programs })
}

/// The open sessions of a board, including the one that asks.
pub fn active_sessions(device: &Device) -> Result<u32, String> {
    let param = |name: &str| device.params.get(name).map_or("", String::as_str);
    let output = std::process::Command::new(param("ipmitool_path"))
        .args(["-I", "lanplus", "-C", param("cipher"), "-H", param("ip"), "-p", param("ipport")])
        .args(["-U", param("username"), "-P", param("password"), "session", "info", "active"])
        .output()
        .map_err(|error| format!("ipmitool: {error}"))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let count = text.lines().find_map(|line| line.strip_prefix("active sessions")?.split_once(':'));
    count.and_then(|(_, count)| count.trim().parse().ok()).ok_or_else(|| format!("{output:?}"))
}
