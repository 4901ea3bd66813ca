#!/bin/sh
# The lab's stand-in for a fence device: a STONITH plug-in for the lab's power switch.
# Of the real device's parameters it uses only those that name nodes.

power() { /opt/lab/crm lab-stage power "$(cat /opt/lab/switch)" "$@"; }

case $1 in
off | reset)
    case $0 in *kdump | *meatware)
        echo "this device waits for a crash dump or an operator, and the lab has neither" >&2
        exit 1
        ;;
    esac
    # Plug-ins get node names in lowercase.
    node=$(grep -ixF -- "$2" /opt/lab/nodes) || exit 1
    power off "$node" && { [ "$1" = off ] || power on "$node"; }
    ;;
on) node=$(grep -ixF -- "$2" /opt/lab/nodes) && power on "$node" ;;
gethosts) echo "${hostlist:-${hostname:-$(cat /opt/lab/nodes)}}" | tr ', ' '[\n*]' ;;
status) power list > /dev/null ;;
getconfignames) ;;
getinfo-xml)
    cat << 'END'
@METADATA@
END
    ;;
getinfo-*) echo "the power switch of the lab" ;;
*) exit 1 ;;
esac
