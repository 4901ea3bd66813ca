#!/bin/sh
# Writes into DIR what the fence agents and plug-ins of this machine say of themselves; agent.sh takes their places.
dir=$1 PATH=$PATH:/usr/share/cluster-glue
plugins=/usr/lib/stonith/plugins/external
mkdir -p "$dir/metadata" "$dir/names" "$dir/real"
cp /usr/sbin/stonith "$plugins"/* "$dir/real"
for plugin in "$plugins"/*; do
    "$plugin" getconfignames > "$dir/names/${plugin##*/}"
done
for library in $(stonith -L | grep -v /); do
    stonith -t "$library" -n > "$dir/names/$library"
    : > "$dir/names/$library.so"
done
# Some need libraries of Python that are not there, and say nothing.
ls /usr/sbin | grep '^fence_' | xargs -P 2 -I @ sh -c \
    'echo action=metadata | timeout 60 /usr/sbin/@ > "$0/metadata/@" 2> /dev/null || rm "$0/metadata/@"' "$dir"
# These are no devices, or are asked in another way.
rm -f "$dir"/metadata/fence_legacy "$dir"/metadata/fence_watchdog "$dir"/metadata/fence_ack_manual
