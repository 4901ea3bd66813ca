//! Decides whether MariaDB's crash recovery may cut unfinished transactions from the binary log. It performs no I/O.
//!
//! A semi-synchronous primary logs a transaction before it sends it. After a crash, MariaDB can recover in two ways:
//!
//! - As a primary, it commits whatever is logged. If a logged transaction was never sent, the server then diverges from
//!   the replica that was promoted meanwhile, its *successor*.
//! - As a replica, it *truncates*: it rolls back whatever InnoDB has only prepared. InnoDB does not sync its commits,
//!   so after a power loss that includes acknowledged transactions. This is therefore safe only if the successor has
//!   them, and replication brings them back.
//!
//! For example, primary A logs transaction 11 and crashes before sending it. B is promoted with 1 to 10, and writes
//! into the cluster's [record of the last primary](Primary) that it *covers* A: it has everything that A acknowledged
//! ([`covered`]). When A starts again, it finds B as its [`successor`], and may therefore drop 11 and follow B.

use std::collections::BTreeSet;
use std::path::Path;

use super::eligibility::Facts;
use super::options::Options;
use super::primary::{Mode, Primary};

/// The options that select a replica's recovery: the first in current releases, the second in earlier ones since 10.6.
pub const OPTIONS: [&str; 2] =
    ["--loose-init-rpl-role=SLAVE", "--loose-rpl-semi-sync-slave-enabled=1"];

/// The former primaries of which a server that is being promoted has every acknowledged transaction. `instances` is
/// the size of the clone.
pub fn covered(facts: &Facts, instances: usize) -> BTreeSet<String> {
    let Some(last) = &facts.primary else { return BTreeSet::new() };

    // Any one replica may have acknowledged a transaction. The promotion has checked this server against each replica
    // with a published position, so those must be all instances except two: this one and the last primary.
    let compared = facts.others.keys().filter(|node| **node != last.node).count();
    let has_compared_all = compared >= instances.saturating_sub(2);

    let has_everything = match last.mode {
        // The administrator has named this node, and accepted a loss.
        Mode::Chosen => false,
        // This server was the last primary, and committed them itself.
        _ if last.node == facts.node => true,
        // The last primary recorded its final position, which the promotion has required.
        Mode::Demoted => true,
        Mode::SemiSync => has_compared_all,
        // The last primary acknowledged commits without waiting for a replica.
        Mode::Async | Mode::Alone => false,
    };
    if !has_everything {
        return BTreeSet::new();
    }

    let former_primaries = last.covers.iter().chain([&last.node]);
    former_primaries.filter(|node| **node != facts.node).cloned().collect()
}

/// The node that has everything that `node` has acknowledged. The caller must check that the successor's server runs.
pub fn successor<'a>(node: &str, primary: &'a Primary) -> Option<&'a str> {
    (primary.node != node && primary.covers.contains(node)).then_some(primary.node.as_str())
}

/// Whether a server with this program and these options gets back through replication what it truncates.
pub fn is_supported(program: &Path, options: &Options) -> bool {
    // A wrapper such as `mysqld_safe` restarts a crashed server with the same options. The server would then truncate
    // again, although it may have become the primary by then.
    let is_direct = program.ends_with("mariadbd") || program.ends_with("mysqld");
    // The successor must have logged the transactions, and only in strict mode does a replica accept its own.
    is_direct && options.is_on("log-slave-updates") && options.is_on("gtid-strict-mode")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_scalar::gtid::Position;

    #[test]
    fn only_a_promotion_without_loss_covers_the_former_primaries() {
        for (record, online, instances, wanted) in [
            ("n1 semi-sync 1 0-1-5", "", 2, "n1"),
            ("n1 semi-sync 1 0-1-5 covers=n2,n3", "n3", 3, "n1 n3"),
            ("n1 semi-sync 1 0-1-5", "n1", 3, ""),
            ("n1 demoted 1 0-1-5", "", 3, "n1"),
            ("n2 alone 2 0-1-5 covers=n1", "", 2, "n1"),
            ("n1 alone 1 0-1-5 covers=n3", "n3", 3, ""),
            ("n1 async 1 0-1-5", "", 2, ""),
            ("n2", "", 2, ""),
            ("", "", 2, ""),
        ] {
            let others = online.split_whitespace().map(|it| (it.into(), Position::default()));
            let (primary, others) = (Primary::read(record), others.collect());
            let facts = Facts { node: "n2".into(), primary, others, ..Facts::default() };
            assert_eq!(Vec::from_iter(covered(&facts, instances)).join(" "), wanted, "{record}");
        }
    }

    #[test]
    fn the_last_primary_never_truncates() {
        let may = |record| successor("n1", &Primary::read(record).unwrap()).is_some();
        assert!(may("n2 alone 2 0-1-5 covers=n1"));
        assert!(!may("n1 semi-sync 1 0-1-5 covers=n1") && !may("n2 alone 2 0-1-5") && !may("n2"));
    }

    #[test]
    fn a_wrapper_or_a_lax_configuration_rules_it_out() {
        let may = |program, text: &str| is_supported(Path::new(program), &Options(text.into()));
        let both = "--log_slave_updates=1 --gtid_strict_mode=1";
        assert!(may("/sbin/mariadbd", both) && !may("/bin/mysqld_safe", both));
        assert!(both.split(' ').all(|one| !may("/sbin/mariadbd", one)));
    }
}
