#!/bin/sh
# A promotable OCF agent. While it is promoted it leaves a sign of life ten times a second.
promotion() { TICKER=promotion /etc/init.d/ticker "$1"; }
case $1 in
meta-data) echo '<resource-agent name="disk"><version>1.0</version><parameters/><actions/></resource-agent>' ;;
start) touch /run/disk ;;
stop) promotion stop && rm -f /run/disk ;;
promote) promotion start ;;
demote) promotion stop ;;
monitor)
    [ -e /run/disk ] || exit 7
    ! promotion status || exit 8
    ;;
*) exit 3 ;;
esac
