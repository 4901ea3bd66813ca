#!/bin/sh
# A STONITH plug-in that fences through the shared disk.
case $1 in
gethosts) printf 's1\ns2\n' ;;
status) crm sbd -d /srv/sbd dump > /dev/null ;;
off | reset) crm sbd -d /srv/sbd message "$2" reset ;;
getconfignames) ;;
getinfo-xml) echo '<parameters/>' ;;
getinfo-*) echo slots ;;
*) exit 1 ;;
esac
