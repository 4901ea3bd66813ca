#!/bin/sh
# A STONITH plug-in for the power switch of the lab.
switch=@SWITCH@
case $1 in
gethosts) echo "${hostlist-}" | tr ' ' '\n' ;;
status) crm lab-stage power "$switch" list > /dev/null ;;
off | on) crm lab-stage power "$switch" "$1" "$2" ;;
getconfignames) echo hostlist ;;
getinfo-xml) echo '<parameters><parameter name="hostlist"><content type="string"/></parameter></parameters>' ;;
getinfo-*) echo switch ;;
*) exit 1 ;;
esac
