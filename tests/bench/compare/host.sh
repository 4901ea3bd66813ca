#!/bin/sh
# PID 1 of a host, in its own namespaces. $1 is the host's name, $2 the directory that stands for its disk.
set -e
disk=$2
mount --make-rprivate /
hostname "$1"
# Read-only overlays add files and mount points without changing the machine.
for directory in /etc /usr/sbin /var/lib; do
    mount -t overlay -o "lowerdir=$disk/overlay$directory:$directory" overlay $directory
done
for directory in /etc/corosync /etc/crm /etc/keepalived /var/lib/corosync /var/lib/crm /var/lib/nginx \
    /var/lib/pacemaker /var/log; do
    mount --bind "$disk$directory" $directory
done
mount -t tmpfs -o mode=755 tmpfs /run
mount -t tmpfs -o mode=1777 tmpfs /dev/shm
mount -t tmpfs -o mode=1777 tmpfs /tmp
mkdir -p /run/lock /run/resource-agents /var/log/nginx
ip link set lo up
touch /run/ready
# With SIGCHLD ignored the kernel reaps orphans, so this process never uses CPU time.
exec env --ignore-signal=CHLD sleep infinity
