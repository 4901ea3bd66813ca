# Sourced by safety-on-corosync and live-on-corosync, with their arguments. Takes the first, the executable to judge.
# shellcheck shell=sh
if [ $# -lt 1 ]; then
    echo "Usage: $0 CRM [OPTION...]" >&2
    exit 64
fi
# Not in /tmp, which the hosts replace with their own.
work=$(mktemp -d /var/tmp/crm-on-corosync.XXXXXX)
trap 'rm -rf "$work"' EXIT
chmod 755 "$work"
cp "$1" "$work/crm"
shift
qdevice=${QDEVICE:-$(command -v corosync-qdevice || true)}
[ -z "$qdevice" ] || cp "$qdevice" "$work/corosync-qdevice"

# Starts Corosync in a host, unless it runs.
cat > "$work/start-corosync" << END
#!/bin/sh
if ! pgrep -x corosync > /dev/null; then
    corosync
    timeout 60 sh -c 'until grep -q @votequorum /proc/net/unix; do sleep 0.1; done'
    ! grep -q 'model: net' /etc/crm/cluster.conf || $work/corosync-qdevice
fi
END

# A referee gets this as its executable, and calls it once after each boot of a host, as 'links DIRECTORY'. Referees
# recognize daemons by the path of their executable, so the real one is mounted over the wrapper. The caller appends
# what starts Corosync.
cat > "$work/wrapper" << END
#!/bin/sh
set -e
conf=/etc/crm/cluster.conf
if [ -e \$conf ] && ! grep -q 'engine: corosync' \$conf; then
    sed 's,logfile: /.*,logfile: /var/log/corosync.log,' \$conf > /etc/corosync/corosync.conf
    printf 'system {\n sched_rr: no\n move_to_root_cgroup: no\n}\n' >> /etc/corosync/corosync.conf
    printf 'system {\n engine: corosync\n}\n' >> \$conf
fi
mount --bind "$work/crm" "\$0"
"\$0" "\$@"
END
chmod 755 "$work/start-corosync" "$work/wrapper"
