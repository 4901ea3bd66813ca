#!/bin/sh
# The lab's stand-in for a fence agent that switches power. It ignores the real device's parameters.

power() { /opt/lab/crm lab-stage power "$(cat /opt/lab/switch)" "$@"; }

action='' target=''
if [ "${1:-}" = -o ]; then
    action=$2
else
    while IFS='=' read -r name value; do
        case $name in
        action) action=$value ;;
        nodename) target=$value ;;
        esac
    done
fi

case $action in
monitor | validate-all)
    power list > /dev/null
    exit
    ;;
list) exec cat /opt/lab/nodes ;;
metadata)
    cat << 'END'
@METADATA@
END
    exit
    ;;
esac

node=$(grep -ixF -- "$target" /opt/lab/nodes) || exit 1
case $action in
off | poweroff) power off "$node" ;;
on | poweron) power on "$node" ;;
reboot | reset) power off "$node" && power on "$node" ;;
status)
    state=$(power status "$node") || exit 1
    [ "$state" = on ] || exit 2
    ;;
*) exit 1 ;;
esac
