//! A table that `ipvsadm --save` has written. Services that are alike become one director.

use std::collections::BTreeMap;

use crm_lvs::config::from_parameters;
use crm_lvs::config::names::Names;
use crm_lvs::table::{Forwarding, Pool, Server, ServiceId, Table, read_named};

use crate::account::{At, Concern};
use crate::config::{Pairs, Primitive};
use crate::{Import, Input, Refusal, ldirectord};

/// The words of a line, from its command on.
fn words(line: &str) -> impl Iterator<Item = &str> {
    let words = line.split_whitespace().take_while(|word| !word.starts_with('#'));
    words.skip_while(|word| *word == "ipvsadm")
}

fn adds_service(line: &str) -> bool {
    matches!(words(line).next(), Some("-A" | "--add-service"))
}

pub fn is_table(text: &str) -> bool {
    text.lines().any(adds_service)
}

/// The table of a file. A refusal names the first line with which it cannot be read.
fn read(input: &Input, names: &Names) -> Result<Table, Refusal> {
    read_named(input.text.as_str(), names).map_err(|why| {
        let lines: Vec<&str> = input.text.as_str().lines().collect();
        let counts: Vec<usize> = (1..=lines.len()).collect();
        let line =
            1 + counts.partition_point(|n| read_named(&lines[..*n].join("\n"), names).is_ok());
        At::new(&input.name, line).refuse(why.trim_start_matches(&format!("line {line}: ")))
    })
}

/// The service that a line is about, with the server that the line adds, if any.
fn subject(line: &str, names: &Names) -> Option<(ServiceId, Pool)> {
    let service = format!("-A {}", words(line).skip(1).collect::<Vec<_>>().join(" "));
    let text = if adds_service(line) { service } else { format!("{service}\n{line}") };
    read_named(&text, names).ok()?.pop_first()
}

fn address(id: ServiceId) -> String {
    match id {
        ServiceId::Address(_, at) => at.to_string(),
        ServiceId::Mark(mark, _) => mark.to_string(),
    }
}

/// The parameters of `ocf:crm:ipvs` that come closest to a service, without `virtual`.
fn parameters(id: ServiceId, pool: &Pool) -> Pairs {
    let real = |(at, server): (&std::net::SocketAddr, &Server)| {
        let has_own_port = !matches!(id, ServiceId::Address(_, own) if own.port() == at.port());
        let mut text = at.to_string();
        if !has_own_port || at.port() == 0 {
            text.truncate(text.rfind(':').unwrap_or(text.len()));
        }
        if server.weight == 1 { text } else { format!("{text}*{}", server.weight) }
    };
    let mut params = Pairs::default();
    params.set_some("real", Some(pool.servers.iter().map(real).collect::<Vec<_>>().join(" ")));
    let forward = pool.servers.values().next().map(|server| match server.forwarding {
        Forwarding::Masquerade => "masq",
        Forwarding::Direct | Forwarding::Local => "gate",
        Forwarding::Tunnel(_) => "ipip",
    });
    params.set_some("forward", forward);
    if let ServiceId::Address(protocol, _) = id {
        params.set("protocol", protocol);
    }
    params.set("scheduler", &pool.service.scheduler);
    if let Some(persistence) = pool.service.persistence {
        params.set("persistent", persistence.seconds);
        params.set_some("netmask", Some(persistence.prefix).filter(|it| *it != id.family().bits()));
    }
    params.set("checktype", "on");
    params
}

/// What the director makes of these parameters.
fn read_back(id: ServiceId, params: &Pairs, names: &Names) -> Result<Pool, String> {
    let address = address(id);
    let get = |name: &str| if name == "virtual" { Some(&*address) } else { params.get(name) };
    let (config, _) = from_parameters(get, names).map_err(|note| note.text)?;
    config.table().remove(&id).ok_or_else(|| "the parameters cannot name it".to_owned())
}

const USE_A_FILE: &str =
    "write this service as a virtual_server of a keepalived.conf, and import that";

pub fn translate(inputs: &[Input], import: &mut Import) -> Result<(), Refusal> {
    if let Some(second) = inputs.get(1) {
        let reason = "import one table; every node gets the same";
        return Err(At::new(&second.name, 1).refuse(reason));
    }
    let (input, names) = (&inputs[0], Names::of_this_host());
    let table = read(input, &names)?;
    // By their other parameters, the directors; and for each service, its director and what that makes of it.
    let (mut directors, mut results) = (BTreeMap::new(), BTreeMap::new());
    for (id, pool) in &table {
        let params = parameters(*id, pool);
        let result = read_back(*id, &params, &names);
        let (director, services): &mut (String, Vec<String>) =
            directors.entry(params.0).or_insert_with(|| {
                let name = format!("ipvs-{id}").replace(['[', ']'], "").replace([' ', ':'], "-");
                (import.config.claim(&name), Vec::new())
            });
        services.push(address(*id));
        results.insert(*id, (director.clone(), result));
    }
    for (number, line) in (1..).zip(input.text.as_str().lines()) {
        let at = At::new(&input.name, number);
        let Some((id, said)) = subject(line, &names) else { continue };
        let Some((director, result)) = results.get(&id) else { continue };
        let result =
            result.as_ref().map_err(|why| at.refuse(format!("{id}: {why}; {USE_A_FILE}")))?;
        import.account.translated(&at, director);
        let lost = match said.servers.first_key_value() {
            None => (said.service != result.service)
                .then_some("scheduler flags, --ops and --pe are not applied"),
            Some((address, server)) => {
                let same = result.servers.get(address);
                let Some(same) = same.filter(|it| it.forwarding == server.forwarding) else {
                    return Err(at.refuse(format!(
                        "a director has one forwarding method for its servers, and only plain tunnels; {USE_A_FILE}"
                    )));
                };
                (same != server).then_some("the connection thresholds are not applied")
            }
        };
        if let Some(lost) = lost {
            let text = format!("{lost}; to keep them, {USE_A_FILE}");
            import.account.matters(&at, Concern::Behaviour, text);
        }
    }
    let mut directors: Vec<_> = directors.into_iter().collect();
    directors.sort_by(|(_, one), (_, other)| one.cmp(other));
    for (params, (id, services)) in directors {
        let mut director = Primitive::new(&id, "ocf:crm:ipvs").monitored("10s");
        director.params.set("virtual", services.join(" "));
        director.params.0.extend(params);
        director.meta.set("failure-timeout", "60s");
        import.config.add_clone(director, &[]);
    }
    ldirectord::serve_alone(import);
    import.advice.push(
        "As before, no real server is checked. To take dead ones out, run 'crm resource param NAME set checktype connect'."
            .into(),
    );
    import.advice.push(
        "The directors run on every node. Disable what restores the table at boot, such as ipvsadm.service, but do not \
         stop it: that clears the table. A table has no addresses: add each as an ocf:crm:IPaddr2 resource."
            .into(),
    );
    Ok(())
}
