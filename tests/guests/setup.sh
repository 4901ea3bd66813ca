# Starts the daemon of a guest, and again whenever it ends. DRBD calls its handlers without /usr/local in the
# PATH.
crm links /usr/sbin
# User-mode Linux spoils packets that the network card should cut into pieces: TCP crawls at 200 KB/s.
for card in /sys/class/net/eth*; do ethtool -K "${card##*/}" gso off > /dev/null; done
sysctl -q --system 2> /dev/null
# What a test needs at every boot.
[ ! -e /etc/crm/before.sh ] || . /etc/crm/before.sh
mkdir -p /var/lib/crm /var/lib/heartbeat /var/log/agents
(
    while :; do crm crmd; [ -e /run/halt ] && break; sleep 1; done
) < /dev/null > /var/log/boot.log 2>&1 &
