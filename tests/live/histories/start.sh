#!/bin/sh
# Starts the daemon of a host. The first letter of the host's name says which layout it is part of.
conf=/etc/crm/cluster.conf
host=$(hostname)

if [ ! -e /srv/prepared ]; then
    case $host in
    w*) quorum='device {\n model: net\n votes: 1\n net {\n host: 10.94.1.30\n tls: off\n }\n }' ;;
    s* | g* | d*) quorum='two_node: 1' ;;
    *) quorum= ;;
    esac
    sed -i "s/^quorum {/quorum {\n $quorum/" $conf
    touch /srv/prepared
fi

case $host in c* | d*) sh /srv/corosync ;; esac

# A watchdog: a pipe, and a reader that resets the host when the pipe is silent or asks for it. Each read empties
# the pipe, so that a reset never waits behind earlier feeds.
watchdog() {
    exec 3<> /run/watchdog
    order=$(dd bs=64k count=1 status=none <&3 | tr -s '\0' .)
    while [ "$order" = . ]; do
        order=$(timeout 15 dd bs=64k count=1 status=none <&3 | tr -s '\0' .)
    done
    /usr/lib/stonith/plugins/external/switch off "$host"
}
case $host in s*)
    export CRM_SBD_CONFIG=/run/sbd
    if [ ! -p /run/watchdog ]; then
        printf 'SBD_DEVICE=/srv/sbd\nSBD_WATCHDOG_DEV=/run/watchdog\n' > $CRM_SBD_CONFIG
        [ "$host" = s1 ] && ! crm sbd -d /srv/sbd dump > /dev/null 2>&1 && crm sbd -d /srv/sbd -1 15 -4 30 create
        mkfifo /run/watchdog
        watchdog &
    fi
    crm sbd -d /srv/sbd dump > /dev/null 2>&1 || exec sleep 0.2
    ;;
esac

# A host that is removed runs no daemon, and one that joins starts its own.
if [ -e /run/joins ] || ! grep -qs "name: $host\$" $conf; then
    exec sleep 0.2
fi
exec "$@"
