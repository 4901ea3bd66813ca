//! The resources for one host's configuration.

use super::network::{Address, Entry};
use super::read::{Host, Instance, Subject, SyncGroup, Track};
use super::{VRRP, stickiness};
use crate::account::{Account, At, Fate};
use crate::config::{Config, Pairs, Primitive, Statement};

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

fn advertised(instance: &Instance) -> Vec<String> {
    instance.addresses.iter().filter(|it| it.is_advertised).map(|it| it.ip.to_string()).collect()
}

impl<'a> Builder<'a> {
    pub fn build(mut self) -> Config {
        let host = self.host;
        let mut director_follows = None;
        for (at, instance) in host.instances.iter().enumerate() {
            let group = host.groups.iter().find(|group| group.members.contains(&at));
            let members = match group {
                Some(group) if group.members[0] != at => continue,
                Some(group) => group.members.iter().map(|at| &host.instances[*at]).collect(),
                None => vec![instance],
            };
            let id = self.unit(&members, group);
            let is_named = |it: &&Instance| {
                host.sync_daemon.as_ref().is_some_and(|(_, name, _)| *name == it.subject.name)
            };
            if members.iter().any(is_named) {
                director_follows = Some(id);
            }
        }
        self.statics();
        if host.has_virtual_servers {
            self.director(director_follows);
        }
        for (check, id) in host.checks.iter().zip(&self.checks) {
            for at in &check.lines {
                match id {
                    Some(id) => self.account.translated(at, id),
                    None => self.account.record(at, Fate::Ignored, check.why_unused()),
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

    /// Instances of different hosts belong together by their router ID and addresses, never by name.
    fn stem(&mut self, instance: &Instance) -> String {
        let (own, id) = (advertised(instance), instance.params.get("router_id"));
        let routers: Vec<_> = self
            .known
            .primitives()
            .filter(|it| it.agent == VRRP && it.params.get("router_id").is_some())
            .collect();
        let addresses = |it: &Primitive| {
            it.params
                .get("addresses")
                .unwrap_or_default()
                .split_whitespace()
                .map(str::to_owned)
                .collect::<Vec<_>>()
        };
        let is_ipv6 = |list: &[String]| list.first().is_some_and(|ip| ip.contains(':'));
        let is_unique =
            self.host.instances.iter().filter(|it| it.params.get("router_id") == id).count() == 1;
        let by_address = routers.iter().find(|it| addresses(it).iter().any(|ip| own.contains(ip)));
        let by_id = || {
            routers.iter().find(|it| {
                is_unique
                    && it.params.get("router_id") == id
                    && is_ipv6(&addresses(it)) == is_ipv6(&own)
            })
        };
        let name = &instance.subject.name;
        let Some(twin) = by_address.or_else(by_id) else {
            let is_taken = routers.iter().any(|it| it.id == format!("{name}-vrrp"));
            return self.config.claim(&if is_taken {
                format!("{name}-{}", id.unwrap_or_default())
            } else {
                name.clone()
            });
        };
        let sorted = |mut list: Vec<String>| {
            list.sort();
            list
        };
        let differs = |key: &&str| twin.params.get(key) != instance.params.get(key);
        let mut differing: Vec<&str> =
            ["router_id", "version", "password"].into_iter().filter(differs).collect();
        differing.extend((sorted(addresses(twin)) != sorted(own)).then_some("the addresses"));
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
        self.config.claim(twin.id.strip_suffix("-vrrp").unwrap_or(&twin.id))
    }

    /// An instance, or the instances of a sync group: one group of resources. Returns its ID.
    fn unit(&mut self, instances: &[&'a Instance], group: Option<&SyncGroup>) -> String {
        let named: Vec<_> = instances
            .iter()
            .map(|&instance| Named { stem: self.stem(instance), instance })
            .collect();
        let mut members = Vec::new();
        for Named { instance, .. } in &named {
            members.extend(
                instance
                    .addresses
                    .iter()
                    .map(|it| self.address(it, instance.arp_count.as_deref(), "")),
            );
        }
        let id = self.group_id(&named, group, &members);
        let follows = named.iter().any(|it| advertised(it.instance).is_empty()).then(|| {
            let marker =
                Primitive::new(&self.config.claim(&format!("{id}-master")), "ocf:crm:Dummy");
            self.config.add(marker)
        });
        members.extend(follows.clone());
        for Named { stem, instance } in &named {
            members.extend(instance.routes.iter().map(|entry| self.entry(entry, stem)));
        }
        let subjects = || instances.iter().map(|it| &it.subject).chain(group.map(|it| &it.subject));
        members.extend(self.mail(&id, subjects().filter_map(|it| it.mail.as_ref()).collect()));

        let tracks: Vec<Vec<Track>> =
            instances.iter().map(|it| self.effective_tracks(it, group)).collect();
        // A fault of one member is a fault of all.
        let faults: Vec<Track> =
            tracks.iter().flatten().filter(|it| it.weight == 0).cloned().collect();
        let (mut clones, mut rules) =
            (Vec::new(), format!("rule {0}-score: defined {0}-score", named[0].stem));
        for (Named { stem, instance }, own) in named.iter().zip(&tracks) {
            let mut router = Primitive::new(&self.config.claim(&format!("{stem}-vrrp")), VRRP);
            router.params.set_some("addresses", Some(advertised(instance).join(" ")));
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
            rules += &format!(" \\\n\trule -inf: not_defined {stem}-score");
            if *stem != named[0].stem {
                rules += &format!(" or {stem}-score eq -INFINITY");
            }
        }
        match group {
            Some(group) if !group.subject.notify.0.is_empty() => {
                let mut notifier =
                    Primitive::new(&self.config.claim(&format!("{id}-notify")), VRRP);
                notifier.params.set("sync_group", true);
                notifier.params.set_some("follow", follows.as_ref());
                notifier.params.set_some(
                    "addresses",
                    Some(advertised(instances[0]).join(" ")).filter(|_| follows.is_none()),
                );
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
        self.config.constrain("location", &format!("{id}-election"), format!("{id} \\\n\t{rules}"));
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

    fn group_id(
        &mut self,
        named: &[Named<'_>],
        group: Option<&SyncGroup>,
        addresses: &[String],
    ) -> String {
        let known = self.known.statements.iter().find_map(|statement| match statement {
            Statement::Container { kind: "group", id, members, .. }
                if members.iter().any(|it| addresses.contains(it)) =>
            {
                Some(id)
            }
            _ => None,
        });
        match (known, group) {
            (Some(id), _) if named.iter().any(|it| it.stem == *id) => id.clone(),
            (Some(id), _) => self.config.claim(id),
            (None, Some(group)) => self.config.claim(&group.subject.name),
            (None, None) => named[0].stem.clone(),
        }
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
        let own = router.params.get("interface").unwrap_or_default().to_owned();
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

    fn address(&mut self, address: &Address, arp_count: Option<&str>, prefix: &str) -> String {
        let id = self.config.claim(&format!("{prefix}ip-{}", address.ip));
        let mut primitive = Primitive::new(&id, "ocf:crm:IPaddr2").monitored("10s");
        primitive.params = Pairs::of(&[("ip", &address.ip.to_string()), ("nic", &address.device)]);
        primitive.params.0.extend(address.params.0.iter().cloned());
        primitive.params.set_some("arp_count", arp_count);
        primitive.params.set("restore", true);
        self.account.translated(&address.at, &id);
        self.config.add(primitive)
    }

    fn entry(&mut self, entry: &Entry, owner: &str) -> String {
        let mut primitive =
            Primitive::new(&self.config.claim(&format!("{owner}-{}", entry.name)), entry.agent)
                .monitored("10s");
        primitive.params = entry.params.clone();
        // keepalived keeps the addresses when it cannot add a route.
        primitive.meta.set("critical", false);
        self.account.translated(&entry.at, &primitive.id);
        if self
            .config
            .primitives()
            .any(|other| other.agent == entry.agent && other.params == entry.params)
        {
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
            self.account.changed(
                at,
                format!(
                    "{} sends mail with the local mail command when the addresses arrive or leave",
                    mail.id
                ),
            );
        }
        Some(self.config.add(mail))
    }

    fn statics(&mut self) {
        let (host, name) = (self.host, self.name);
        let mut members: Vec<_> = host
            .static_addresses
            .iter()
            .map(|it| self.address(it, None, &format!("{name}-")))
            .collect();
        members.extend(host.static_routes.iter().map(|entry| self.entry(entry, name)));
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
