#!/bin/sh
# Starts Corosync on a host unless it runs, and makes it the engine.
conf=/etc/crm/cluster.conf

if ! grep -q 'engine: corosync' $conf; then
    # In a user namespace Corosync has no privileges of the machine.
    {
        sed '/^logging {/,/^}/d; s/token: .*/token: 3000/' $conf
        printf 'system {\n sched_rr: no\n move_to_root_cgroup: no\n allow_knet_handle_fallback: yes\n state_dir: /srv\n}\n'
        printf 'logging {\n to_syslog: no\n to_logfile: yes\n logfile: /srv/corosync.log\n}\n'
    } > /srv/corosync.conf
    printf 'system {\n engine: corosync\n}\n' >> $conf
fi
if [ ! -e /run/corosync-started ]; then
    touch /run/corosync-started
    setsid /.machine/usr/sbin/corosync -f -c /srv/corosync.conf < /dev/null > /srv/corosync.err 2>&1 &
fi
