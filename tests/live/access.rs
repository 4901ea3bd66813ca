//! Access control, secrets, remote commands and listeners, on two running daemons.

use libtest_mimic::Failed;

use crate::runner::Case;
use crate::stage::{self, Scene, Stage, has};

type Outcome = Result<(), Failed>;

const SCENES: &[Scene] = &[
    Scene {
        name: "requests_are_authorized_and_secrets_stay_hidden",
        needs: &[],
        users: false,
        play: guards,
    },
    Scene {
        name: "idle_connections_block_no_listener",
        needs: &["/bin/bash"],
        users: false,
        play: listeners,
    },
];

const PASSWD: &str = "root:x:0:0::/root:/bin/sh\nnorole:x:2001:2000::/:/bin/sh\nreader:x:2002:2000::/:/bin/sh\n\
                      webadmin:x:2003:2000::/:/bin/sh\nadmin:x:2004:2000::/:/bin/sh\n";
const GROUP: &str = "root:x:0:\nhaclient:x:2000:\n";

const SERVICE: &str = "#!/bin/sh
case $1 in
start) touch /run/${0##*/}.on;;
stop) rm -f /run/${0##*/}.on;;
status) [ -e /run/${0##*/}.on ] || exit 3;;
esac
";

/// A fence device with parameters that take secrets.
const PLUG_IN: &str = r#"#!/bin/sh
names="passwd replication_passwd client_secret DB_Password key"
case $1 in
getinfo-xml)
    echo '<parameters>'
    for name in $names; do
        echo "<parameter name='$name'><content type='string'/></parameter>"
    done
    echo '</parameters>' ;;
getconfignames) echo $names ;;
getinfo-*) echo box ;;
esac
"#;

const CONFIGURATION: &str = "property stonith-enabled=false
primitive web lsb:web meta target-role=Started
primitive db lsb:db
primitive old lsb:db meta target-role=Stopped
primitive box stonith:external/box
location nowhere { old } rule -inf: defined #uname
role web-only write ref:web
role read-all read xpath:/cib
role write-all write xpath:/cib
acl_target webadmin web-only
acl_target reader read-all
acl_target admin write-all
property enable-acl=true
commit";

const FILES: &[(&str, u32, &str)] = &[
    ("/srv/passwd", 0o644, PASSWD),
    ("/srv/group", 0o644, GROUP),
    ("/etc/init.d/web", 0o755, SERVICE),
    ("/etc/init.d/db", 0o755, SERVICE),
    ("/usr/lib/stonith/plugins/external/box", 0o755, PLUG_IN),
];

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    stage::cases(SCENES, || Stage::new(&[&["a", "b"]], FILES))
}

/// Runs a script on node `a`, with the names of Pacemaker's commands in the path; returns both output streams.
fn sh(stage: &Stage, script: &str) -> Result<String, Failed> {
    stage.sh("a", &format!("set -e; exec 2>&1; PATH=/run/crm/bin:$PATH; {script}"))
}

fn lacks(output: &str, unwanted: &str) -> Outcome {
    match output.lines().find(|line| line.contains(unwanted)) {
        Some(line) => Err(format!("'{unwanted}' is in: {line}").into()),
        None => Ok(()),
    }
}

fn is_denied(stage: &Stage, user: &str, command: &str) -> Outcome {
    let output = sh(stage, &format!("! CIB_user={user} {command}"))?;
    has(&output, "requires the right").or_else(|_| has(&output, "access control lists"))
}

fn guards(stage: &Stage) -> Outcome {
    stage.up(&["a", "b"])?;
    // The links to the files of the machine are replaced in the private /etc of the host.
    sh(stage, "cp --remove-destination /srv/passwd /srv/group /etc")?;
    stage.configure("a", CONFIGURATION)?;
    requests_without_a_difference(stage)?;
    a_role_for_one_resource(stage)?;
    secrets(stage)?;
    user_text(stage)?;
    remote_commands(stage)
}

fn requests_without_a_difference(stage: &Stage) -> Outcome {
    sh(stage, "attrd_updater -n pingd -U 100; attrd_updater -n priv -U 1 -p")?;
    stage.configure("a", "location bad web -inf: b\ncommit confirmed 1h")?;
    let set = "cibadmin -M --allow-create -X '<rsc_location id=\"nowhere\"><resource_set id=\"nowhere-0\">\
               <resource_ref id=\"db\"/></resource_set></rsc_location>'";
    for user in ["norole", "reader", "webadmin"] {
        for command in [
            "crm configure confirm",
            "cibadmin --bump",
            "attrd_updater -n pingd -B 100 -d 3600s",
            "attrd_updater -n pingd -Y -d 3600s",
            "attrd_updater -n priv -D",
        ] {
            is_denied(stage, user, command)?;
        }
    }
    is_denied(stage, "reader", set)?;
    has(&sh(stage, "attrd_updater -n priv -Q")?, "value=\"1\"")?;
    sh(
        stage,
        "export CIB_user=admin; crm configure confirm; cibadmin --bump; attrd_updater -n priv -D",
    )
    .map(drop)
}

fn a_role_for_one_resource(stage: &Stage) -> Outcome {
    let role = "crm_resource -r web --meta -g target-role";
    sh(stage, "CIB_user=webadmin crm resource stop web")?;
    has(&sh(stage, role)?, "Stopped")?;
    sh(stage, "CIB_user=webadmin crm_resource -r web --meta -p target-role -v Started")?;
    has(&sh(stage, role)?, "Started")?;
    // A user may confirm a change that the same user is allowed to make.
    stage.configure("a", "set web.target-role Stopped\ncommit confirmed 1h")?;
    sh(stage, "CIB_user=webadmin crm configure confirm")?;
    has(&sh(stage, "crm configure show")?, "primitive db")
}

/// Passes a marker in every way that takes a secret, then searches everything that others can read or are given.
fn secrets(stage: &Stage) -> Outcome {
    sh(
        stage,
        "for value in 'two MARKER' 'a<MARKER' -MARKER; do
            crm resource secret box set key \"$value\"
            crm resource secret box delete key
            crm resource param box set passwd \"$value\"
            crm_resource -r box -p client_secret -v \"$value\"
        done
        crm_resource -vMARKER -r box -p passwd
        crm resource param box set DB_Password MARKER
        crm configure primitive box2 stonith:external/box params replication_passwd=MARKER
        crm -w resource param box2 set key MARKED-LATER
        attrd_updater -n db_password -U MARKER
        crm cluster run 'true --password=\"two MARKER\"'
        echo 'piped MARKER' | crm resource sec box set key",
    )?;
    has(&sh(stage, "crm resource secret box show key")?, "piped MARKER")?;
    has(&sh(stage, "crm -w resource secret box2 stash key")?, "still contain")?;
    for host in ["a", "b"] {
        let shown = "crm configure show; crm configure history; crm history log; crm status; crm report -d /tmp/r; \
                     find /tmp/r /var/log/crm.log /var/lib/crm/history/events.jsonl -type f -exec cat {} +";
        let output = stage.sh(host, shown)?;
        has(&output, "resource secret box set key ******")?;
        lacks(&output, "MARKER")?;
        lacks(&stage.sh(host, "find /tmp/r -name '*.xml' -exec cat {} +")?, "MARKED-LATER")?;
        if !stage.processes(host, "MARKER").is_empty() {
            return Err(format!("a process on {host} has a secret in its arguments").into());
        }
    }
    let copies = "umask 022; crm_simulate -L -I /tmp/1 -O /tmp/2 -G /tmp/3 > /dev/null; \
                  crm_verify -L -S /tmp/4 > /dev/null || true; stat -c %a /tmp/[1-4] | xargs";
    has(&sh(stage, copies)?, "600 600 600 600")?;
    has(
        &sh(stage, "stonith_admin --metadata --agent external/box")?,
        "<resource-agent name=\"external/box\">",
    )
}

fn user_text(stage: &Stage) -> Outcome {
    sh(stage, "attrd_updater -n a -U 'x\nFORGED'; crm_attribute -N a -n b -v 'x\nFORGED'")?;
    let events = sh(
        stage,
        "crm history events 1h; crm history log; crm configure history; cat /var/log/crm.log",
    )?;
    has(&events, r"a of a is x\nFORGED")?;
    match events.lines().find(|line| line.trim_start().starts_with("FORGED")) {
        Some(line) => Err(format!("user text starts a line: {line}").into()),
        None => Ok(()),
    }
}

fn remote_commands(stage: &Stage) -> Outcome {
    sh(stage, "umask 077; echo x > /etc/crm/note; CIB_user=admin crm cluster copy /etc/crm/note")?;
    has(&stage.sh("b", "stat -c %a /etc/crm/note")?, "600")?;
    sh(stage, "CIB_user=admin crm cluster run id b")?;
    for host in ["a", "b"] {
        let events = stage.sh(host, "crm history log")?;
        has(&events, "admin on a asks b to run: id")?;
        has(&events, "admin on a asks b to write /etc/crm/note")?;
    }
    let disable = "security {\nallow_remote_commands: no\nallow_remote_copy: no\n}";
    stage.sh("b", &format!("echo '{disable}' >> /etc/crm/cluster.conf"))?;
    has(&sh(stage, "! crm cluster run 'touch /run/ran'")?, "security.allow_remote_commands")?;
    has(&sh(stage, "! crm corosync push")?, "security.allow_remote_copy")?;
    sh(stage, "test -e /run/ran")?;
    stage.sh("b", "! test -e /run/ran").map(drop)
}

/// Runs a script while `count` connections to a port of node `a` stay silent.
fn with_idle(stage: &Stage, port: u16, count: usize, script: &str) -> Result<String, Failed> {
    let connect = format!("exec {{fd}}<> /dev/tcp/10.94.0.11/{port}");
    let script = format!(
        "set -e; until ({connect}) 2> /dev/null; do sleep 0.1; done; for _ in $(seq {count}); do {connect}; done; {script}"
    );
    let output = stage.run("a", &["timeout", "200", "bash", "-c", &script])?;
    Ok(String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

fn listeners(stage: &Stage) -> Outcome {
    stage.up(&["a", "b"])?;
    // The member answers that it does not know the token, which it could not if the connection were turned away.
    let join = "token=$(CRM_STATE_DIR=/var/lib/crm crm cluster token 2> /dev/null); rm -r /var/lib/crm/tokens; \
                CRM_CONFIG=/tmp/x/conf CRM_AUTHKEY=/tmp/x/key CRM_STATE_DIR=/tmp/x crm cluster join 10.94.0.11 --token $token";
    has(&with_idle(stage, 5405, 300, join)?, "does not know this token")?;
    let log = || stage.sh("a", "cat /var/log/crm.log").unwrap_or_default();
    stage.until("the refusal is logged", || {
        log().contains("refused a join request from 10.94.0.11")
    })?;

    // Served one after the other for 2 s each, these would outlast the script.
    sh(stage, "crm metrics listen 10.94.0.11:9664 > /dev/null 2>&1 &")?;
    let get =
        r"exec 3<> /dev/tcp/10.94.0.11/9664; printf 'GET /metrics HTTP/1.1\r\n\r\n' >&3; cat <&3";
    has(&with_idle(stage, 9664, 300, get)?, "HTTP/1.1 200")?;

    sh(stage, "ulimit -n 128; crm qnetd -s off > /tmp/qnetd.log 2>&1 &")?;
    has(&with_idle(stage, 5403, 300, "crm qnetd status && echo answered")?, "answered")?;
    has(&sh(stage, "cat /tmp/qnetd.log")?, "allows 64 clients")
}
