//! The resources for one host's configuration.

use std::collections::{BTreeMap, BTreeSet};

use super::known::{Known, advertised};
use super::network::{Address, Entry};
use super::read::{Host, Instance, Subject, SyncGroup, Track};
use super::{ADDRESSES, VRRP, stickiness};
use crate::account::{Account, At, Concern, Fate};
use crate::config::{Config, Pairs, Primitive, Statement, identifier, listed_addresses};

/// A check or link with a weight, for finding those that can never move anything.
pub struct Weighted {
    pub host: String,
    /// The ID of the `vrrp` resource.
    pub router: String,
    pub track: Track,
}

pub struct Builder<'a> {
    pub name: &'a str,
    /// The absolute path of the host's file.
    pub path: String,
    pub host: &'a Host,
    /// What the other hosts have contributed, whose IDs are reused.
    pub known: &'a Config,
    pub account: &'a mut Account,
    pub weighted: &'a mut Vec<Weighted>,
    pub config: Config,
    /// The resource for each of the host's checks, once something tracks it.
    pub checks: Vec<Option<String>>,
}

/// An instance, and the stem of the IDs of its resources.
struct Named<'a> {
    stem: String,
    instance: &'a Instance,
}

/// The resources for a block of addresses.
#[derive(Default)]
struct Addresses {
    members: Vec<String>,
    /// The parameters by which a router finds those that it advertises; empty if there are none.
    for_router: Pairs,
}

/// What the naming of resources depends on.
struct Naming<'a> {
    known: Known<'a>,
    /// The parameters of the routes and rules so far.
    entries: BTreeSet<Pairs>,
}

impl<'a> Builder<'a> {
    pub fn build(mut self) -> Config {
        let host = self.host;
        let naming =
            &mut Naming { known: Known::new(self.known, self.name), entries: BTreeSet::new() };
        let stems = self.stems(&naming.known);
        let named = |at: usize| Named { stem: stems[at].clone(), instance: &host.instances[at] };
        let groups: BTreeMap<usize, &SyncGroup> =
            host.groups.iter().flat_map(|it| it.members.iter().map(move |at| (*at, it))).collect();
        let mut director_follows = None;
        for at in 0..host.instances.len() {
            let group = groups.get(&at).copied();
            let members = match group {
                Some(group) if group.members[0] != at => continue,
                Some(group) => group.members.iter().copied().map(named).collect(),
                None => vec![named(at)],
            };
            let id = self.unit(&members, group, naming);
            let is_named = |it: &Named<'_>| {
                host.sync_daemon
                    .as_ref()
                    .is_some_and(|(_, name, _)| *name == it.instance.subject.name)
            };
            if members.iter().any(is_named) {
                director_follows = Some(id);
            }
        }
        self.statics(naming);
        if host.has_virtual_servers {
            self.director(director_follows);
        }
        for (check, id) in host.checks.iter().zip(&self.checks) {
            for at in &check.lines {
                match id {
                    Some(id) => self.account.translated(at, id),
                    None => self.account.record(at, Fate::Ignored, "no instance tracks it"),
                }
            }
        }
        self.config
    }

    fn confine(&mut self, resource: &str) {
        self.config.statements.push(Statement::Hosts {
            resource: resource.to_owned(),
            hosts: vec![self.name.to_owned()],
        });
    }

    fn add_clone(&mut self, mut primitive: Primitive, meta: &[(&str, &str)]) -> String {
        primitive = primitive.monitored("10s");
        let clone = self.config.add_clone(primitive, meta);
        self.confine(&clone);
        clone
    }

    /// The stem of each instance: that of its twin, or else a new one.
    fn stems(&mut self, known: &Known<'a>) -> Vec<String> {
        let host = self.host;
        let twins = known.twins(&host.instances);
        let mut stems = Vec::new();
        for (instance, twin) in host.instances.iter().zip(twins) {
            stems.push(twin.map(|twin| {
                self.compare(instance, twin, known);
                self.config.claim(twin.id.strip_suffix("-vrrp").unwrap_or(&twin.id))
            }));
        }
        let mut new = |instance: &Instance| {
            let is_taken = |stem: &str| known.index.get(&format!("{stem}-vrrp")).is_some();
            let mut name = instance.subject.name.clone();
            if is_taken(&name) {
                name = format!("{name}-{}", instance.params.get("router_id").unwrap_or_default());
            }
            std::iter::repeat_with(|| self.config.claim(&name))
                .find(|it| !is_taken(it))
                .unwrap_or_default()
        };
        host.instances.iter().zip(stems).map(|(it, stem)| stem.unwrap_or_else(|| new(it))).collect()
    }

    /// Reports what kept an instance and its twin on another host from hearing each other.
    fn compare(&mut self, instance: &Instance, twin: &Primitive, known: &Known<'a>) {
        let hosts = known.index.hosts(&format!("{}-clone", twin.id)).unwrap_or_default();
        let Some(other) = hosts.iter().find(|it| *it != self.name) else { return };
        let theirs = twin.params_on(other);
        let differs = |key: &&str| theirs.get(key) != instance.params.get(key);
        let mut differing: Vec<&str> =
            ["router_id", "version", "password"].into_iter().filter(differs).collect();
        let addresses: BTreeSet<_> =
            listed_addresses(theirs.get("addresses").unwrap_or_default()).collect();
        differing.extend(
            (addresses != BTreeSet::from_iter(advertised(instance))).then_some("the addresses"),
        );
        differing.extend(
            Some("advert_interval")
                .filter(|key| differs(key) && instance.params.get("version").is_none()),
        );
        if !differing.is_empty() {
            let text = format!(
                "the hosts disagree on {}, so under keepalived each ignored the other and was master; the cluster elects one",
                differing.join(" and ")
            );
            self.account.mistake(&instance.subject.at, text);
        }
    }

    /// An instance, or the instances of a sync group: one group of resources. Returns its ID.
    fn unit(
        &mut self,
        named: &[Named<'a>],
        group: Option<&SyncGroup>,
        naming: &mut Naming<'a>,
    ) -> String {
        let instances: Vec<&Instance> = named.iter().map(|it| it.instance).collect();
        let earlier = named.iter().find_map(|it| naming.known.group_elected_by(&it.stem));
        let addresses: Vec<Addresses> = named
            .iter()
            .map(|Named { stem, instance }| {
                self.set(&format!("{stem}-addresses"), &instance.addresses, Some(instance))
            })
            .collect();
        let mut members: Vec<String> = addresses.iter().flat_map(|it| it.members.clone()).collect();
        let earlier = members.iter().find_map(|it| naming.known.group_of(it)).or(earlier);
        let id = self.group_id(named, group, earlier);
        let follows = named.iter().any(|it| advertised(it.instance).is_empty()).then(|| {
            let marker =
                Primitive::new(&self.config.claim(&format!("{id}-master")), "ocf:crm:Dummy");
            self.config.add(marker.monitored("60s"))
        });
        members.extend(follows.clone());
        for Named { stem, instance } in named {
            members.extend(instance.routes.iter().map(|entry| self.entry(entry, stem, naming)));
        }
        let subjects = || instances.iter().map(|it| &it.subject).chain(group.map(|it| &it.subject));
        members.extend(self.mail(&id, subjects().filter_map(|it| it.mail.as_ref()).collect()));

        let tracks: Vec<Vec<Track>> =
            instances.iter().map(|it| self.effective_tracks(it, group)).collect();
        // A fault of one member is a fault of all.
        let faults: Vec<Track> =
            tracks.iter().flatten().filter(|it| it.weight == 0).cloned().collect();
        let mut clones = Vec::new();
        for ((Named { stem, instance }, own), addresses) in
            named.iter().zip(&tracks).zip(&addresses)
        {
            let mut router = Primitive::new(&self.config.claim(&format!("{stem}-vrrp")), VRRP);
            router.params = addresses.for_router.clone();
            router
                .params
                .set_some("follow", follows.as_ref().filter(|_| advertised(instance).is_empty()));
            router.params.set("attribute", format!("{stem}-score"));
            router.params.0.extend(instance.params.0.iter().cloned());
            let weighted = own.iter().filter(|it| it.weight != 0).cloned();
            self.weighted.extend(weighted.map(|track| Weighted {
                host: self.name.to_owned(),
                router: router.id.clone(),
                track,
            }));
            clones.push(self.router(
                router,
                &instance.subject,
                own.iter().chain(&faults),
                instance.ignores_own_link,
            ));
        }
        match group {
            Some(group) if !group.subject.notify.0.is_empty() => {
                let mut notifier =
                    Primitive::new(&self.config.claim(&format!("{id}-notify")), VRRP);
                notifier.params.set("sync_group", true);
                notifier.params.set_some("follow", follows.as_ref());
                if follows.is_none() {
                    notifier.params.0.extend(addresses[0].for_router.0.iter().cloned());
                    // The interface of the addresses that name none. The members' faults are tracked by name.
                    let interface = instances[0].params.get("interface");
                    if notifier.params.get("resource").is_some() && interface.is_some() {
                        notifier.params.set_some("interface", interface);
                        notifier.params.set("track_own_link", false);
                    }
                }
                clones.push(self.router(notifier, &group.subject, faults.iter(), false));
            }
            Some(group) => group
                .subject
                .lines
                .iter()
                .for_each(|at| self.account.translated(at, format!("group {id}"))),
            None => {}
        }
        let meta = Pairs::of(&[
            ("resource-stickiness", &stickiness(members.len())),
            ("multiple-active", "stop_unexpected"),
        ]);
        self.config.contain("group", &id, members, meta);
        self.confine(&id);
        let election = Statement::Election {
            id: self.config.claim(&format!("{id}-election")),
            group: id.clone(),
            attributes: named.iter().map(|it| format!("{}-score", it.stem)).collect(),
        };
        self.config.statements.push(election);
        for clone in clones {
            // So that the scripts learn of a stop as STOP, and not as BACKUP.
            let order = format!("Optional: {clone}:stop {id}:stop symmetrical=false");
            self.config.constrain(
                "order",
                &format!("{}-stops-first", clone.trim_end_matches("-clone")),
                order,
            );
        }
        id
    }

    /// The ID of a unit's group: that of the `earlier` one with its members, unless another unit has taken it.
    fn group_id(
        &mut self,
        named: &[Named<'_>],
        group: Option<&SyncGroup>,
        earlier: Option<&str>,
    ) -> String {
        let stem = named.iter().map(|it| &it.stem).find(|stem| Some(stem.as_str()) == earlier);
        stem.cloned().or_else(|| self.config.claim_any(earlier)).unwrap_or_else(|| match group {
            Some(group) => self.config.claim(&group.subject.name),
            None => named[0].stem.clone(),
        })
    }

    /// What keepalived really tracks for an instance.
    fn effective_tracks(&mut self, instance: &Instance, group: Option<&SyncGroup>) -> Vec<Track> {
        let mut tracks = Vec::new();
        for track in &instance.subject.tracks {
            let reason = match group {
                _ if track.weight == 0 => None,
                _ if instance.priority == 255 => Some("the owner of the addresses (priority 255)"),
                Some(group) if !group.allows_weights && group.members.len() > 1 => {
                    Some("a member of a sync group without sync_group_tracking_weight")
                }
                _ => None,
            };
            match reason {
                None => tracks.push(track.clone()),
                Some(whom) if track.check.is_some() => {
                    self.account.ignored(
                        &track.at,
                        format!("keepalived does not track a weighted check for {whom}"),
                    );
                }
                Some(whom) => {
                    self.account.mistake(
                        &track.at,
                        format!(
                            "the weight does not count for {whom}: the loss of the link is a FAULT"
                        ),
                    );
                    tracks.push(Track { weight: 0, ..track.clone() });
                }
            }
        }
        tracks.extend(group.iter().flat_map(|group| &group.subject.tracks).cloned());
        let own = instance.params.get("interface").unwrap_or_default();
        let of_addresses =
            instance.addresses.iter().filter(|it| it.is_tracked).map(|it| it.device.clone());
        let links = of_addresses
            .chain(instance.routes.iter().filter_map(|it| it.tracked.clone()))
            .chain([own.to_owned()]);
        for name in
            links.filter(|name| !(name.is_empty() || (name == own && instance.ignores_own_link)))
        {
            if !tracks.iter().any(|track| track.check.is_none() && track.name == name) {
                tracks.push(Track {
                    check: None,
                    name,
                    weight: 0,
                    is_reversed: false,
                    at: At::default(),
                });
            }
        }
        tracks
    }

    /// Completes a `vrrp` resource with its tracks and scripts, and returns the ID of its clone.
    fn router<'t>(
        &mut self,
        mut router: Primitive,
        subject: &Subject,
        tracks: impl Iterator<Item = &'t Track>,
        ignores_link: bool,
    ) -> String {
        let is_tracked = |_: &&str| router.params.get("sync_group").is_none();
        let own = router.params.get("interface").filter(is_tracked).unwrap_or_default().to_owned();
        let (mut checks, mut links) = (Vec::new(), Vec::new());
        for track in tracks {
            self.account.translated(&track.at, &router.id);
            let name = track.check.map_or_else(|| track.name.clone(), |at| self.check(at));
            let word = match (track.weight, track.is_reversed) {
                (0, false) => name,
                (weight, false) => format!("{name}={weight}"),
                (weight, true) => format!("{name}={weight},reverse"),
            };
            let list = if track.check.is_some() { &mut checks } else { &mut links };
            if !list.contains(&word) && (track.check.is_some() || word != own) {
                list.push(word);
            }
        }
        router.params.set_some("track", Some(checks.join(" ")));
        router.params.set_some("track_interfaces", Some(links.join(" ")));
        router.params.set_some("track_own_link", ignores_link.then_some(false));
        router.params.set_some("name", subject.notify.get("notify").map(|_| &subject.name));
        router.params.0.extend(subject.notify.0.iter().cloned());
        subject.lines.iter().for_each(|at| self.account.translated(at, &router.id));
        self.add_clone(router, &[])
    }

    fn check(&mut self, at: usize) -> String {
        if let Some(id) = &self.checks[at] {
            return id.clone();
        }
        let check = &self.host.checks[at];
        let mut primitive = Primitive::new(&self.config.claim(&check.name), "ocf:crm:check");
        primitive.params = check.params.clone();
        let id = self.checks[at].insert(primitive.id.clone()).clone();
        self.add_clone(primitive, &[]);
        id
    }

    /// One resource for all addresses of an instance, or for the static ones.
    fn set(&mut self, name: &str, addresses: &[Address], instance: Option<&Instance>) -> Addresses {
        let Some(first) = addresses.first() else { return Addresses::default() };
        let interface = instance.and_then(|it| it.params.get("interface"));
        let nic = interface.filter(|it| !it.contains(':')).unwrap_or(&first.device);
        let list = |is_first: bool| {
            let own =
                addresses.iter().filter(|it| (it.is_advertised || instance.is_none()) == is_first);
            own.map(|it| it.word(nic)).collect::<Vec<_>>().join(" ")
        };
        let mut set = Primitive::new(&self.config.claim(name), ADDRESSES).monitored("10s");
        set.params.set_some("addresses", Some(list(true)));
        set.params.set_some("more_addresses", Some(list(false)));
        set.params.set("nic", nic);
        set.params.set_some("arp_count", instance.and_then(|it| it.arp_count.as_ref()));
        set.params.set_some("arp_count_refresh", first.params.get("arp_count_refresh"));
        set.params.set("restore", true);
        addresses.iter().for_each(|address| self.account.translated(&address.at, &set.id));
        let shared =
            set.params.get("addresses").map(|it| [("addresses", it), ("resource", &*set.id)]);
        let for_router = shared.map(|pairs| Pairs::of(&pairs)).unwrap_or_default();
        Addresses { members: vec![self.config.add(set)], for_router }
    }

    fn entry(&mut self, entry: &Entry, owner: &str, naming: &mut Naming<'a>) -> String {
        // Rules are numbered, and one that stays must keep its number when an earlier one goes.
        let name = identifier(&format!("{owner}-{}", entry.name));
        let earlier =
            naming.known.with_params(&entry.params).iter().filter(|it| it.starts_with(&name));
        let id =
            self.config.claim_any(earlier.copied()).unwrap_or_else(|| self.config.claim(&name));
        let mut primitive = Primitive::new(&id, entry.agent).monitored("10s");
        primitive.params = entry.params.clone();
        // keepalived keeps the addresses when it cannot add a route.
        primitive.meta.set("critical", false);
        self.account.translated(&entry.at, &primitive.id);
        if !naming.entries.insert(entry.params.clone()) {
            self.account.mistake(&entry.at, "two instances have this entry, and keepalived removed it when either left the host; it now stays until both have");
        }
        self.config.add(primitive)
    }

    fn mail(&mut self, group: &str, lines: Vec<&At>) -> Option<String> {
        let mut recipients = self.host.recipients.clone();
        recipients.dedup();
        if lines.is_empty() || recipients.is_empty() {
            lines
                .iter()
                .for_each(|at| self.account.ignored(at, "notification_email names no recipient"));
            return None;
        }
        let mut mail =
            Primitive::new(&self.config.claim(&format!("{group}-mail")), "ocf:crm:MailTo");
        mail.params = Pairs::of(&[("email", &recipients.join(",")), ("subject", group)]);
        mail.meta.set("critical", false);
        for at in lines {
            let text = format!(
                "{} sends mail with sendmail instead of smtp_server when the addresses arrive or leave; install and test that program on every node",
                mail.id
            );
            self.account.matters(at, Concern::Behaviour, text);
        }
        Some(self.config.add(mail))
    }

    fn statics(&mut self, naming: &mut Naming<'a>) {
        let (host, name) = (self.host, self.name);
        let set = identifier(&format!("{name}-static-addresses"));
        let mut members = self.set(&set, &host.static_addresses, None).members;
        members.extend(host.static_routes.iter().map(|entry| self.entry(entry, name, naming)));
        if !members.is_empty() {
            let id = self.config.claim(&format!("{name}-static"));
            self.config.contain("group", &id, members, Pairs::default());
            self.confine(&id);
        }
    }

    fn director(&mut self, follows: Option<String>) {
        let mut director = Primitive::new(&self.config.claim("director"), "ocf:crm:ipvs");
        director.params.set("configfile", &self.path);
        let Some((interface, _, id)) = &self.host.sync_daemon else {
            self.add_clone(director, &[]);
            return;
        };
        director.params.set("sync_interface", interface);
        director.params.set_some("sync_id", id.as_ref());
        director
            .operations
            .push(("monitor".into(), Pairs::of(&[("interval", "11s"), ("role", "Promoted")])));
        let clone = self.add_clone(director, &[("promotable", "true")]);
        if let Some(group) = follows {
            self.config.constrain(
                "colocation",
                &format!("director-with-{group}"),
                format!("inf: {clone}:Promoted {group}"),
            );
        }
    }
}
