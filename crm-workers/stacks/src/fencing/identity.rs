//! Decides which machine of a hypervisor or a BMC is a node. No I/O.

use std::collections::BTreeMap;

use crm_language::message::Message;

/// The SMBIOS UUID of a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Uuid([u8; 16]);

impl Uuid {
    /// Reads 32 hexadecimal digits with any separators. All zeros and all ones mean that there is no UUID.
    pub fn parse(text: &str) -> Option<Uuid> {
        let digits = text.replace(['-', ' ', '\n'], "");
        let number = u128::from_str_radix(&digits, 16).ok().filter(|_| digits.len() == 32)?;
        (number != 0 && number != u128::MAX).then(|| Uuid(number.to_be_bytes()))
    }

    /// Firmware disagrees on the byte order: SMBIOS reverses the first three fields, and IPMI all bytes.
    pub fn matches(self, other: Uuid) -> bool {
        let mut reversed = other.0;
        reversed.reverse();

        [other.0, reversed].into_iter().any(|mut bytes| {
            let is_equal = bytes == self.0;
            for field in [0..4, 4..6, 6..8] {
                bytes[field].reverse();
            }
            is_equal || bytes == self.0
        })
    }
}

/// A machine, as its hypervisor or BMC describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Machine {
    /// What selects it for the agent.
    pub outlet: String,
    pub name: String,
    pub uuid: Option<Uuid>,
    pub is_on: bool,
    /// Further parameters that the agent needs for it.
    pub parameters: Vec<(&'static str, String)>,
}

/// The UUIDs that identify a node, by its name.
pub(super) type Identities = BTreeMap<String, Uuid>;

/// Leaves out a UUID that several nodes report, such as a vendor's placeholder.
pub(super) fn distinct(reported: &Identities) -> Identities {
    let mut identities = reported.clone();
    identities
        .retain(|_, uuid| reported.values().filter(|other| other.matches(*uuid)).count() == 1);
    identities
}

/// The node whose machine is wanted.
#[derive(Clone, Copy)]
pub(super) struct Target<'a> {
    pub node: &'a str,
    /// The name or outlet that the administrator has given.
    pub given: Option<&'a str>,
    pub identities: &'a Identities,
}

impl<'a> Target<'a> {
    /// The name that its machine probably has.
    pub fn expected_name(self) -> &'a str {
        self.given.unwrap_or_else(|| without_domain(self.node))
    }

    /// Whether a machine has the name that was given, or else that of the node.
    pub fn has_name(self, machine: &Machine) -> bool {
        match self.given {
            Some(given) => machine.outlet == given || machine.name == given,
            None => without_domain(&machine.name).eq_ignore_ascii_case(self.expected_name()),
        }
    }

    /// Whether a machine has the node's UUID.
    pub fn is_identified_as(self, machine: &Machine) -> bool {
        let pair = self.identities.get(self.node).zip(machine.uuid);
        pair.is_some_and(|(own, other)| own.matches(other))
    }

    /// Whether a machine with another name could still turn out to be the node.
    pub fn is_sought_by_uuid(self) -> bool {
        self.given.is_none() && self.identities.contains_key(self.node)
    }

    /// Selects the node's machine. A BMC's only machine is meant, whatever its name.
    pub fn select(self, machines: &[Machine], is_bmc: bool) -> Result<&Machine, Message> {
        let node = self.node;
        let mut candidates = Vec::new();
        if self.is_sought_by_uuid() {
            candidates.extend(machines.iter().filter(|machine| self.is_identified_as(machine)));
        }
        if candidates.is_empty() {
            candidates.extend(machines.iter().filter(|machine| self.has_name(machine)));
        }
        if candidates.is_empty() && is_bmc && self.given.is_none() {
            candidates.extend(machines);
        }

        let naming = format!("name it with machine={node}=NAME");
        let machine = match candidates[..] {
            [machine] => machine,
            [] => {
                let text = format!("no machine that the user can see is {}", self.expected_name());
                let help = format!("check the address and the user's privileges, or {naming}");
                return Err(Message::error(text).help(help));
            }
            _ => {
                let outlets = Vec::from_iter(candidates.iter().map(|machine| &*machine.outlet));
                let text = format!("several machines could be {node}: {}", outlets.join(", "));
                return Err(
                    Message::error(text).help(format!("give it a unique name, or {naming}"))
                );
            }
        };

        // The agents take the first machine of a name, and a comma as a list of machines.
        let namesakes = machines.iter().filter(|other| other.outlet == machine.outlet).count();
        if namesakes > 1 || machine.outlet.contains(|c: char| c == ',' || c.is_control()) {
            let text = format!("the agent could take {:?} for another machine", machine.outlet);
            return Err(Message::error(text).help("give the machine a unique name without a comma"));
        }
        Ok(machine)
    }

    /// Refuses a machine that cannot be the node. `is_forced` accepts a UUID that is no node's.
    pub fn verify(self, machine: &Machine, is_forced: bool) -> Result<(), Message> {
        let node = self.node;
        let name = machine.label();
        let is_owner = |uuid: &Uuid| machine.uuid.is_some_and(|other| uuid.matches(other));
        let owner = self.identities.iter().find(|(_, uuid)| is_owner(uuid));
        let is_comparable = machine.uuid.is_some() && self.identities.contains_key(node);

        match owner {
            Some((owner, _)) if owner != node => {
                let text = format!("{name} is {owner}, not {node}");
                Err(Message::error(text).help("correct the value of address or machine"))
            }
            None if is_comparable && !is_forced => {
                let text = format!("{name} is not {node}: it has another UUID");
                let help = "correct the value of address or machine; if the firmware reports a wrong UUID, use 'crm -F'";
                Err(Message::error(text).help(help))
            }
            _ if !machine.is_on => {
                let text = format!("{name} is off, so it is not {node}");
                Err(Message::error(text).help("correct the value of address or machine"))
            }
            _ => Ok(()),
        }
    }
}

impl Machine {
    /// Its name and its outlet, for messages.
    pub fn label(&self) -> String {
        let name = self.name.escape_debug();
        let outlet = self.outlet.escape_debug();
        if self.outlet.is_empty() {
            "the server".into()
        } else if self.name.is_empty() || self.name == self.outlet {
            format!("the machine {outlet}")
        } else {
            format!("the machine {name} ({outlet})")
        }
    }
}

fn without_domain(name: &str) -> &str {
    name.split('.').next().unwrap_or(name)
}
