//! `mkqdisk`: makes a quorum disk, and shows what is on one. The name and the options are those of cman.

use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Parser;

use super::block::{Block, PLACES, Stand, label, owner};
use super::io::Disk;

/// Makes a quorum disk of a block device that all nodes share, or shows one.
#[derive(Debug, Parser)]
#[command(name = "mkqdisk", disable_version_flag = true)]
struct Options {
    /// Make a quorum disk of this device. Whatever it has is lost.
    #[arg(short = 'c', value_name = "DEVICE", requires = "label")]
    create: Option<PathBuf>,
    /// The name of the cluster: `cluster_name` in its cluster.conf.
    #[arg(short = 'l', value_name = "CLUSTER")]
    label: Option<String>,
    /// Show what the nodes have written on this device.
    #[arg(short = 'L', value_name = "DEVICE", conflicts_with = "create")]
    show: Option<PathBuf>,
    /// Also if the device has something else on it, or belongs to another cluster.
    #[arg(short = 'f', long)]
    force: bool,
}

/// Runs the program with these arguments.
pub fn run(arguments: &[String]) -> ExitCode {
    let words = std::iter::once("mkqdisk").chain(arguments.iter().map(String::as_str));
    let options = match Options::try_parse_from(words) {
        Ok(options) => options,
        Err(error) => {
            // Nobody is left to be told if this fails.
            let _ = error.print();
            return if error.use_stderr() { ExitCode::FAILURE } else { ExitCode::SUCCESS };
        }
    };
    let done = match (&options.create, &options.label, &options.show) {
        (Some(device), Some(name), _) => create(device, name, options.force),
        (_, _, Some(device)) => show(device),
        _ => Err("expected -c DEVICE -l CLUSTER, or -L DEVICE".to_owned()),
    };
    match done {
        Ok(text) => {
            let _ = std::io::stdout().write_all(text.as_bytes());
            ExitCode::SUCCESS
        }
        Err(why) => {
            let _ = writeln!(std::io::stderr(), "mkqdisk: {why}");
            ExitCode::FAILURE
        }
    }
}

fn create(device: &Path, name: &str, force: bool) -> Result<String, String> {
    let shown = device.display();
    let wrong = |error: std::io::Error| match error.kind() {
        ErrorKind::UnexpectedEof => format!("{shown} is smaller than 1 MiB"),
        _ => format!("{shown}: {error}"),
    };
    if name.is_empty() || name.len() > 255 {
        return Err("the cluster name must be 1 to 255 bytes long".to_owned());
    }
    let disk = Disk::open(device).map_err(wrong)?;
    // Reading also finds out whether there is room.
    let all: Result<Vec<Vec<u8>>, _> = (0..=PLACES).map(|place| disk.read(place)).collect();
    let all = all.map_err(wrong)?;
    let used = all.iter().flatten().any(|byte| *byte != 0);
    let same = owner(&all[0]).is_some_and(|owner| owner == name);
    if used && !same && !force {
        let what = owner(&all[0]);
        let what = what.map_or("something else".to_owned(), |o| format!("the cluster {o}"));
        return Err(format!("{shown} is used by {what}: use -f to overwrite it"));
    }
    for place in 1..=PLACES {
        disk.write(place, &[]).map_err(wrong)?;
    }
    // Last: a disk that is half done is none.
    disk.write(0, &label(name)).map_err(wrong)?;
    Ok(format!("{shown} is a quorum disk of the cluster {name}\n"))
}

fn show(device: &Path) -> Result<String, String> {
    let wrong = |error: std::io::Error| format!("{}: {error}", device.display());
    let disk = Disk::open(device).map_err(wrong)?;
    let name = owner(&disk.read(0).map_err(wrong)?);
    let name = name.ok_or_else(|| format!("{} is not a quorum disk", device.display()))?;
    let mut text = format!("quorum disk of the cluster {name}\n");
    for place in 1..=PLACES {
        let Block { beat, lease, stand, members } =
            Block::decode(&disk.read(place).map_err(wrong)?);
        if beat == 0 {
            continue;
        }
        let does = match stand {
            Stand::Down => "claims nothing",
            Stand::Wants => "would have the vote",
            Stand::Holds => "has the vote",
        };
        let members: Vec<String> = members.iter().map(ToString::to_string).collect();
        text += &format!(
            "node {place} {does}, partition {}, write {beat}, for {lease} ms\n",
            members.join(", ")
        );
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_on_a_device_is_not_lost_by_accident() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("disk");
        std::fs::write(&path, [0; 4096]).unwrap();
        assert!(create(&path, "web", false).unwrap_err().contains("smaller"));
        std::fs::write(&path, vec![0; 1 << 20]).unwrap();
        create(&path, "web", false).unwrap();
        assert_eq!(show(&path).unwrap(), "quorum disk of the cluster web\n");
        create(&path, "web", false).unwrap();
        assert!(create(&path, "db", false).unwrap_err().contains("the cluster web"));
        std::fs::write(&path, vec![7; 1 << 20]).unwrap();
        assert!(create(&path, "web", false).unwrap_err().contains("something else"));
        create(&path, "web", true).unwrap();
    }
}
