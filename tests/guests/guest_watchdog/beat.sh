#!/bin/bash
# A service that says ten times a second where it runs. It starts no process for that: each costs a guest much.
pid=/run/beat.pid
case $1 in
start)
    "$0" monitor && exit 0
    [ -p $pid.wait ] || mkfifo $pid.wait
    setsid bash -c 'exec 3<> /run/beat.pid.wait; name=$(uname -n)
        while :; do echo "$name" > /dev/udp/@LISTENER@; read -r -t 0.1 -u 3; done' \
        < /dev/null > /dev/null 2>&1 &
    echo $! > $pid
    ;;
stop)
    "$0" monitor || exit 0
    kill "$(cat $pid)"
    rm $pid
    ;;
monitor) [ -e $pid ] && kill -0 "$(cat $pid)" 2> /dev/null || exit 7 ;;
meta-data)
    cat << 'XML'
<?xml version="1.0"?>
<resource-agent name="Beat" version="1.0"><version>1.1</version>
<longdesc lang="en">Says where it runs.</longdesc><shortdesc lang="en">Says where it runs</shortdesc>
<parameters/>
<actions><action name="start" timeout="120s"/><action name="stop" timeout="120s"/>
<action name="monitor" timeout="120s" interval="60s"/><action name="meta-data" timeout="5s"/></actions>
</resource-agent>
XML
    ;;
*) exit 3 ;;
esac
