//! Translates mount options, as written for the `mount` program, into the arguments of the system call.

use nix::mount::MsFlags;

/// Options that matter only in `/etc/fstab`.
const IGNORED: [&str; 5] = ["defaults", "auto", "noauto", "_netdev", "nofail"];

/// The names of the options that are left to the `mount` program. The kernel would refuse a mount with them.
const FOR_THE_PROGRAM: &[&str] = &[
    "loop",
    "offset",
    "sizelimit",
    "comment",
    "helper",
    "uhelper",
    "user",
    "nouser",
    "users",
    "nousers",
    "owner",
    "noowner",
    "group",
    "nogroup",
    "lazytime",
    "nolazytime",
    "silent",
    "loud",
    "context",
    "fscontext",
    "defcontext",
    "rootcontext",
];

/// Mount options, sorted into what the system call takes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// The flags of the call.
    pub flags: MsFlags,
    /// The propagation type, which needs a call of its own.
    pub propagation: Option<MsFlags>,
    /// The options that the file system driver parses, separated by commas.
    pub data: String,
    /// Whether there is an option that only the `mount` program understands.
    pub needs_program: bool,
    /// The options as they were given.
    pub text: String,
}

impl Options {
    /// Parses a list of options that are separated by commas.
    pub fn parse(text: &str) -> Self {
        let mut options = Self {
            flags: MsFlags::empty(),
            propagation: None,
            data: String::new(),
            needs_program: false,
            text: text.to_owned(),
        };

        let mut data = Vec::new();
        for word in text.split(',').map(str::trim).filter(|word| !word.is_empty()) {
            if let Some(flags) = flags_set_by(word) {
                options.flags.insert(flags);
            } else if let Some(flags) = flags_cleared_by(word) {
                options.flags.remove(flags);
            } else if let Some(propagation) = parse_propagation(word) {
                options.propagation = Some(propagation);
            } else if is_for_the_program(word) {
                options.needs_program = true;
            } else if !IGNORED.contains(&word) {
                data.push(word);
            }
        }

        options.data = data.join(",");
        options
    }
}

fn is_for_the_program(word: &str) -> bool {
    let name = word.split_once('=').map_or(word, |(name, _value)| name);
    FOR_THE_PROGRAM.contains(&name) || word.starts_with("x-") || word.starts_with("X-")
}

/// The flags that an option turns on.
fn flags_set_by(word: &str) -> Option<MsFlags> {
    Some(match word {
        "ro" => MsFlags::MS_RDONLY,
        "nosuid" => MsFlags::MS_NOSUID,
        "nodev" => MsFlags::MS_NODEV,
        "noexec" => MsFlags::MS_NOEXEC,
        "sync" => MsFlags::MS_SYNCHRONOUS,
        "dirsync" => MsFlags::MS_DIRSYNC,
        "noatime" => MsFlags::MS_NOATIME,
        "nodiratime" => MsFlags::MS_NODIRATIME,
        "relatime" => MsFlags::MS_RELATIME,
        "strictatime" => MsFlags::MS_STRICTATIME,
        "mand" => MsFlags::MS_MANDLOCK,
        "bind" => MsFlags::MS_BIND,
        "rbind" => MsFlags::MS_BIND.union(MsFlags::MS_REC),
        _ => return None,
    })
}

/// The flags that an option turns off.
fn flags_cleared_by(word: &str) -> Option<MsFlags> {
    Some(match word {
        "rw" => MsFlags::MS_RDONLY,
        "suid" => MsFlags::MS_NOSUID,
        "dev" => MsFlags::MS_NODEV,
        "exec" => MsFlags::MS_NOEXEC,
        "async" => MsFlags::MS_SYNCHRONOUS,
        "atime" => MsFlags::MS_NOATIME,
        "diratime" => MsFlags::MS_NODIRATIME,
        "norelatime" => MsFlags::MS_RELATIME,
        "nostrictatime" => MsFlags::MS_STRICTATIME,
        "nomand" => MsFlags::MS_MANDLOCK,
        _ => return None,
    })
}

/// Parses a propagation type. A leading `r` makes it recursive.
fn parse_propagation(word: &str) -> Option<MsFlags> {
    let (name, recursion) = match word.strip_prefix('r') {
        Some(name) => (name, MsFlags::MS_REC),
        None => (word, MsFlags::empty()),
    };

    let propagation = match name {
        "private" => MsFlags::MS_PRIVATE,
        "shared" => MsFlags::MS_SHARED,
        "slave" => MsFlags::MS_SLAVE,
        "unbindable" => MsFlags::MS_UNBINDABLE,
        _ => return None,
    };
    Some(propagation | recursion)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_sorted() {
        let options =
            Options::parse("defaults,ro,noatime,data=journal,rw,errors=remount-ro,rslave");
        assert_eq!(options.flags, MsFlags::MS_NOATIME);
        assert_eq!(options.data, "data=journal,errors=remount-ro");
        assert_eq!(options.propagation, Some(MsFlags::MS_SLAVE | MsFlags::MS_REC));
        assert!(!options.needs_program);
        assert!(Options::parse("bind").flags.contains(MsFlags::MS_BIND));
        assert!(Options::parse("rbind").flags.contains(MsFlags::MS_BIND | MsFlags::MS_REC));
        for word in
            ["loop", "user", "owner", "comment=systemd.automount", "x-systemd.device-timeout=9"]
        {
            let options = Options::parse(&format!("ro,{word}"));
            assert!(options.needs_program && options.data.is_empty(), "{word}");
        }
    }
}
