#!/bin/bash
# Relays a call of the fence agent to tests/hosts/fence_hosts on the machine, over the control network.
if [ $# = 2 ]; then input=action=$2; else read -rd '' input; fi

exec 3<> /dev/tcp/@SWITCH@ || exit 1
printf '%s\n\n' "$input" >&3
read -r status <&3 || exit 1
read -rd '' output <&3

[ -z "$output" ] || echo "$output" >&$((status == 0 ? 1 : 2))
exit "$status"
