//! What has to change, given the lists and the addresses that the kernel has. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::entry::Entry;

/// An address that the kernel has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Present {
    /// The address, without its options.
    pub entry: Entry,
    /// IPv4: it goes with the first address of its network.
    pub is_secondary: bool,
}

/// One request of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step<'a> {
    /// Adds an address, or renews it.
    Add(&'a Entry),
    /// Removes one.
    Remove(&'a Present),
}

fn place(entry: &Entry) -> (IpAddr, &str) {
    (entry.ip, &entry.nic)
}

fn identity(entry: &Entry) -> (IpAddr, &str, u8) {
    (entry.ip, &entry.nic, entry.prefix)
}

/// The entries whose address `kept` does not have on that interface, with any prefix.
pub fn dropped(entries: &[Entry], kept: &[Entry]) -> Vec<Entry> {
    let kept: BTreeSet<_> = kept.iter().map(place).collect();
    entries.iter().filter(|entry| !kept.contains(&place(entry))).cloned().collect()
}

/// The entries that `list` does not have with that prefix.
pub fn unlisted<'a, 'b>(
    entries: &'a [Entry],
    list: impl IntoIterator<Item = &'b Entry>,
) -> Vec<&'a Entry> {
    let listed: BTreeSet<_> = list.into_iter().map(identity).collect();
    entries.iter().filter(|entry| !listed.contains(&identity(entry))).collect()
}

/// The wanted entries that the kernel lacks.
pub fn missing<'a>(wanted: &'a [Entry], present: &[Present]) -> Vec<&'a Entry> {
    unlisted(wanted, present.iter().map(|it| &it.entry))
}

/// The batch that adds `wanted` and removes `dropped`. `earlier` has the options with which addresses were added.
pub fn steps<'a>(
    wanted: &'a [Entry],
    earlier: &[Entry],
    dropped: &[Entry],
    present: &'a [Present],
) -> Vec<Step<'a>> {
    let earlier: BTreeMap<_, _> = earlier.iter().map(|entry| (identity(entry), entry)).collect();
    let is_changed = |entry: &Entry| earlier.get(&identity(entry)).is_some_and(|it| *it != entry);
    let by_identity: BTreeMap<_, _> = wanted.iter().map(|entry| (identity(entry), entry)).collect();
    let own: BTreeSet<_> = wanted.iter().chain(dropped).map(place).collect();
    let (mut before, mut after, mut staying) = (Vec::new(), Vec::new(), BTreeSet::new());
    for it in present.iter().filter(|it| own.contains(&place(&it.entry))) {
        match (by_identity.get(&identity(&it.entry)), it.entry.ip.is_ipv4()) {
            // The kernel can neither change the options of an IPv4 address, nor the prefix of an IPv6 address.
            (Some(entry), true) if is_changed(entry) => before.push(it),
            (None, false) => before.push(it),
            // An IPv4 address can have two prefixes, so it changes from one to the other without a gap.
            (None, true) => after.push(it),
            (Some(_), _) => _ = staying.insert(identity(&it.entry)),
        }
    }
    // The removal of a primary address makes the kernel promote a secondary one, and renew the routes of all others.
    after.sort_by_key(|it| !it.is_secondary);
    let added = wanted.iter().filter(|it| is_changed(it) || !staying.contains(&identity(it)));
    let removals = |list: Vec<&'a Present>| list.into_iter().map(Step::Remove);
    removals(before).chain(added.map(Step::Add)).chain(removals(after)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(list: &str) -> Vec<Entry> {
        list.split_whitespace().map(|word| Entry::parse(word, "e").unwrap()).collect()
    }

    fn reload(earlier: &str, wanted: &str) -> String {
        let (earlier, wanted) = (entries(earlier), entries(wanted));
        let all = entries("10.0.0.9/24 fe80::1/64,nic=other").into_iter().chain(earlier.clone());
        let present: Vec<_> = all.map(|entry| Present { entry, is_secondary: true }).collect();
        let word = |step| match step {
            Step::Add(it) => format!("+{}/{}", it.ip, it.prefix),
            Step::Remove(it) => format!("-{}/{}", it.entry.ip, it.entry.prefix),
        };
        let all = steps(&wanted, &earlier, &dropped(&earlier, &wanted), &present);
        all.into_iter().map(word).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn only_what_differs_is_touched() {
        for (earlier, wanted, batch) in [
            ("10.0.0.1 10.0.0.2", "10.0.0.2 10.0.0.1", ""),
            ("10.0.0.1 10.0.0.2", "10.0.0.1 10.0.0.3", "+10.0.0.3/32 -10.0.0.2/32"),
            ("10.0.0.1 10.0.0.2", "10.0.0.1/24 10.0.0.2", "+10.0.0.1/24 -10.0.0.1/32"),
            ("10.0.0.1 10.0.0.2", "10.0.0.1,label=a 10.0.0.2", "-10.0.0.1/32 +10.0.0.1/32"),
            ("fd00::1/64", "fd00::1/80", "-fd00::1/64 +fd00::1/80"),
            ("fd00::1/64", "fd00::1/64,preferred_lft=0", "+fd00::1/64"),
            ("", "fe80::1/64", "+fe80::1/64"),
            ("fe80::1/64", "", "-fe80::1/64"),
        ] {
            assert_eq!(reload(earlier, wanted), batch, "{earlier} to {wanted}");
        }
    }
}
