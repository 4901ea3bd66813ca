#!/bin/sh
# Usage: chassis.sh SWITCH HOST get power | set power 0|1
# Connects ipmi_sim to the benchmark's power switch. A host that is switched on stays down until the next round,
# like a server whose boot takes longer than the failover.
switch=$1 host=$2
shift 2
case $* in
'get power')
    if [ -e "$switch/$host.off" ]; then
        echo "report $host" > "$switch/requests"
        echo power:0
    else
        echo power:1
    fi
    ;;
'set power 0')
    echo "off $host" > "$switch/requests"
    until [ -e "$switch/$host.off" ]; do sleep 0.01; done
    ;;
'set power 1') rm -f "$switch/$host.off" ;;
*) exit 1 ;;
esac
