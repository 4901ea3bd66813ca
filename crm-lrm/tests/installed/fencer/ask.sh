#!/bin/sh
# Lets Pacemaker's fencer ask the agents in DIR/sbin and DIR/external: DIR/cases is a shell script
# that does so. To be run in namespaces of its own (net, mount, IPC), so that it is seen by nobody.
set -e
dir=$1
ip link set lo up
mount -t tmpfs none /dev/shm
mount -t tmpfs none /mnt
lay() {
    mkdir "/mnt/$1" "/mnt/$1.work"
    mount -t overlay overlay -o "lowerdir=$2,upperdir=/mnt/$1,workdir=/mnt/$1.work" "$2"
    for agent in "$dir/$1"/*; do
        printf '#!/bin/sh\nexec "%s" "$@"\n' "$agent" > "$2/$(basename "$agent")"
        chmod 755 "$2/$(basename "$agent")"
    done
}
lay sbin /usr/sbin
lay external /usr/lib/stonith/plugins/external
mkdir -p /var/lib/pacemaker/cores
/usr/lib/pacemaker/pacemaker-fenced -s -l "$dir/fencer.log" > /dev/null 2>&1 &
fencer=$!
trap 'kill "$fencer"; wait "$fencer" || true' EXIT
until "$STONITH_ADMIN" -L > /dev/null 2>&1; do
    kill -0 "$fencer"
    sleep 0.1
done
. "$dir/cases"
