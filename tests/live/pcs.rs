//! Whole clusters in the hands of `pcs` and its own daemon, on hosts where this program has Corosync's and Pacemaker's place.

use libtest_mimic::Failed;

use crate::runner::Case;
use crate::stage::{self, Scene, Stage};

const SCENES: &[Scene] = &[Scene {
    name: "pcs_sets_up_changes_and_destroys_a_cluster",
    needs: &["/usr/sbin/pcsd", "/usr/lib/ocf/resource.d/pacemaker/Dummy"],
    users: true,
    play,
}];

/// The machine's programs with ours over them, a password for pcs, and its daemons.
const BOOT: &str = r#"#!/bin/sh
PATH=/.machine/usr/sbin:/.machine/usr/bin
for directory in bin sbin share; do
    rm -f /usr/$directory
    mkdir /usr/$directory
    ln -s /.machine/usr/$directory/* /usr/$directory/
done
for name in cibadmin corosync-cfgtool corosync-cmapctl corosync-quorumtool crm_attribute crm_diff crm_mon crm_node \
    crm_resource crm_rule crm_ticket crm_verify crmadmin stonith_admin; do
    ln -sfn /usr/local/sbin/crm /usr/sbin/$name
done
rm -f /usr/sbin/corosync /usr/bin/systemctl /etc/crm/* /etc/corosync /etc/pacemaker /etc/shadow /usr/lib/pacemaker
mkdir -p /etc/corosync /etc/pacemaker /var/lib/pcsd /var/log/pcsd /var/log/corosync /run/systemd/system
ln -sfn /.machine/usr/lib/ocf /usr/lib/ocf
cp /srv/systemctl /usr/bin/systemctl
# It looks for its other half by the place where it really lies.
rm -f /usr/share/pcsd
cp -r /.machine/usr/share/pcsd /usr/share/
echo 'hacluster:$6$lab$U7tAWAwuXqp8cLACBQ35QTGF7uCjzzEs03e8FMoRiyZjDy8Zmzzuwa/SjTWQyNXGGhbJ0MiGct8p1pp/cO.GB0:19000::::::' > /etc/shadow
export PATH=/usr/local/sbin:/usr/sbin:/usr/bin PCSD_DEBUG=false PCSD_DISABLE_GUI=true PCSD_SESSION_LIFETIME=3600 RACK_ENV=production
/usr/share/pcsd/pcsd > /var/log/pcsd/ruby 2>&1 &
exec /usr/sbin/pcsd > /var/log/pcsd/daemon 2>&1
"#;

/// What pcs asks of systemd. As in our package, both units are other names of ours.
const SYSTEMCTL: &str = r#"#!/bin/sh
for word; do
    case $word in
    --*) ;;
    *.service) unit=${word%.service} ;;
    *) verb=${verb:-$word} ;;
    esac
done
runs() { [ "$unit" = pcsd ] || { case $unit in corosync | pacemaker) crm_node -n > /dev/null 2>&1 ;; *) false ;; esac; }; }
case $verb in
start)
    runs && exit
    setsid crm crmd < /dev/null >> /var/log/crmd 2>&1 &
    until runs; do sleep 0.05; done
    ;;
stop)
    runs || exit 0
    pkill -f 'crm crmd'
    while pgrep -f 'crm crmd' > /dev/null; do sleep 0.05; done
    ;;
is-active) runs ;;
is-enabled) false ;;
list-unit-files) printf '%s.service enabled\n' corosync pacemaker pcsd ;;
esac
"#;

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    const HOSTS: &str = "127.0.0.1 localhost\n10.94.0.11 c1\n10.94.0.12 c2\n10.94.0.13 c3\n";
    stage::cases(SCENES, || {
        let files = [
            ("/srv/boot", 0o755, BOOT),
            ("/srv/systemctl", 0o755, SYSTEMCTL),
            ("/etc/hosts", 0o644, HOSTS),
        ];
        Stage::new(&[&["c1", "c2", "c3"]], &files)
    })
}

fn play(stage: &Stage) -> Result<(), Failed> {
    for host in ["c1", "c2", "c3"] {
        stage.lab.power_on(host)?;
        let answers =
            "bash -c ': < /dev/tcp/127.0.0.1/2224' 2> /dev/null && [ -S /run/pcsd-ruby.socket ]";
        stage.until("pcsd answers", || stage.sh(host, answers).is_ok())?;
    }
    let sh = |script: &str| {
        stage.sh("c1", script).map_err(|failed| {
            let said = stage.sh("c1", "grep -m 5 -h -i -A3 error /var/log/pcsd/ruby; tail -n 30 /var/log/pcsd/pcsd.log /var/log/crmd 2>&1 || true").unwrap_or_default();
            Failed::from(format!("{}\n{said}", failed.message().unwrap_or_default()))
        })
    };
    let nodes = |wanted: &str| {
        let found = sh("crm_node -l")?;
        let names: Vec<&str> = found.lines().filter_map(|line| line.split(' ').nth(1)).collect();
        if names.join(" ") == wanted { Ok(()) } else { Err(Failed::from(found)) }
    };
    sh("pcs host auth c1 c2 c3 -u hacluster -p secret")?;
    sh("pcs cluster setup web c1 c2 c3 --start --wait=120")?;
    sh("pcs property set stonith-enabled=false")?;
    sh("pcs resource create d ocf:pacemaker:Dummy --wait=120")?;
    nodes("c1 c2 c3")?;
    sh("pcs cluster node remove c3")?;
    nodes("c1 c2")?;
    sh("pcs cluster node add c3 --start --wait=120")?;
    nodes("c1 c2 c3")?;
    sh("pcs cluster destroy --all")?;
    // Nothing of the old cluster is in the new one.
    sh("pcs cluster setup shop c1 c2 --start --wait=120")?;
    nodes("c1 c2")?;
    let resources = sh("pcs resource config")?;
    let former = sh("ls /var/lib/crm/former")?;
    if resources.is_empty() && former.contains("cib") {
        return Ok(());
    }
    Err(format!("{resources}\n{former}").into())
}
