#!/bin/sh
# Usage: install.sh DISK PROGRAMS
# Runs in a host after each boot. Read-only overlays add the benchmark's programs without changing the machine.
set -e
disk=$1 programs=$2 here=$(dirname "$0")
mount -t overlay -o "lowerdir=$programs:/usr/sbin" overlay /usr/sbin
if [ -d /usr/lib/ocf ]; then
    mount -t overlay -o "lowerdir=$here/ocf:/usr/lib/ocf" overlay /usr/lib/ocf
fi
mkdir -p /var/log/nginx /etc/keepalived "$disk/etc-keepalived"
mount --bind "$disk/etc-keepalived" /etc/keepalived
mount -t tmpfs tmpfs /var/lib/nginx
cat /proc/sys/kernel/random/uuid > /run/boot_id
mount --bind /run/boot_id /proc/sys/kernel/random/boot_id
# A host that fences itself must not reset the machine.
[ ! -e /proc/sysrq-trigger ] || mount --bind /dev/null /proc/sysrq-trigger
