#!/bin/sh
# A device that has g1 to g3. It switches nothing.
[ "$1" = -o ] && set -- metadata
input=$(cat)
get() { echo "$input" | sed -n "s/^$1=//p" | tail -n 1; }
action=$(get action); [ -n "$action" ] || action=$2
case $action in
metadata) cat <<X
<?xml version="1.0" ?>
<resource-agent name="fence_mock" shortdesc="A device of the test">
<longdesc>Plays a device.</longdesc>
<vendor-url>http://example.com</vendor-url>
<parameters>
<parameter name="action" unique="0" required="1"><getopt mixed="-o"/><content type="string" default="reboot"/><shortdesc lang="en">Fencing action</shortdesc></parameter>
<parameter name="ip" unique="0" required="1"><getopt mixed="-a"/><content type="string"/><shortdesc lang="en">Address</shortdesc></parameter>
<parameter name="plug" unique="0" required="0"><getopt mixed="-n"/><content type="string"/><shortdesc lang="en">Outlet</shortdesc></parameter>
</parameters>
<actions><action name="on"/><action name="off"/><action name="reboot"/><action name="status"/><action name="list"/><action name="monitor"/><action name="metadata"/><action name="validate-all"/></actions>
</resource-agent>
X
exit 0 ;;
list) printf 'g1,\ng2,\ng3,\n'; exit 0 ;;
validate-all) [ -n "$(get ip)" ] || { echo "no ip" >&2; exit 1; }; exit 0 ;;
monitor|status) exit 0 ;;
esac
exit 1
