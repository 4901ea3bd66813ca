# Starts the daemon of a guest, and again whenever it ends. DRBD calls its handlers without /usr/local in the
# PATH.
crm links /usr/sbin
sysctl -q --system 2> /dev/null
# What a test needs at every boot.
[ ! -e /etc/crm/before.sh ] || . /etc/crm/before.sh
mkdir -p /var/lib/crm /var/lib/heartbeat /var/log/agents
(
    while :; do crm crmd; [ -e /run/halt ] && break; sleep 1; done
) < /dev/null > /var/log/boot.log 2>&1 &
