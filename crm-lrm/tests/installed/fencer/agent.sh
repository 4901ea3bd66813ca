#!/bin/sh
# A fence agent and an external plug-in that do nothing but write down what they are asked.
#
# What it can do, its name says: fence_t_both takes `port` and `plug`, fence_t_nolist has no `list`, ...
# The parameter `refuses` names actions that it fails at, `knows` the hosts that it has.
#
# It also takes the place of real agents, of which `known` has what they say of themselves (known.sh), and of the
# program `stonith`, which asks plug-ins that are libraries.
log=$(dirname "$0")/../asked
known=$(dirname "$0")/../known
name=$(basename "$0")
case $name in
stonith)
    case $2 in external/*) exec "$known/real/stonith" "$@" ;; esac
    name=$2 action=$4
    [ "$action" = -T ] && action=$5
    input=$(printf 'word=%s\n' "$@"; for n in nodename $(cat "$known/names/$name"); do
        env | grep "^$n="; done)
    ;;
fence_*)
    input=$(cat)
    action= refuses= knows= port= plug= nodename=
    while IFS='=' read -r key value; do
        case $key in
        action | refuses | knows | port | plug | nodename) eval "$key=\$value" ;;
        esac
    done <<END
$input
END
    host=${plug:-${port:-$nodename}}
    ;;
*)
    action=$1 host=$2 names='hostlist ip nodename passwd plug port'
    [ ! -e "$known/names/$name" ] || names="$names $(cat "$known/names/$name")"
    input=$(printf 'word=%s\n' "$@"; env | grep -E "^($(echo $names | tr ' ' '|'))=")
    ;;
esac
case $action in
metadata | getconfignames | getinfo-*)
    if [ -e "$known/metadata/$name" ]; then cat "$known/metadata/$name"; exit 0; fi
    # What a plug-in says of itself must not depend on values that it finds in its environment.
    if [ -e "$known/real/$name" ]; then exec env -i "PATH=$PATH" "$known/real/$name" "$@"; fi
    ;;
esac
case $action in
metadata)
    parameters='port plug' actions='on off reboot status list monitor'
    case $name in
    *_port) parameters=port ;;
    *_plug) parameters=plug ;;
    *_bare) parameters= ;;
    *_noreboot) actions='on off status list monitor' ;;
    *_nolist) actions='on off reboot status monitor' ;;
    *_trusted) actions='on off reboot monitor' ;;
    *_noon) actions='off reboot status list monitor' ;;
    esac
    echo "<resource-agent name=\"$name\"><parameters><parameter name=\"action\"/>"
    for p in $parameters; do echo "<parameter name=\"$p\"/>"; done
    echo '</parameters><actions>'
    for a in $actions; do echo "<action name=\"$a\"/>"; done
    echo '<action name="metadata"/></actions></resource-agent>'
    exit 0
    ;;
getconfignames) echo 'hostlist ip passwd refuses'; exit 0 ;;
getinfo-xml) echo '<parameters/>'; exit 0 ;;
getinfo-*) echo "$name"; exit 0 ;;
esac
{ echo "$input"; echo; } >> "$log"
case " $refuses " in *" $action "*) echo "no $action today" >&2; exit 1 ;; esac
case $action in
list) for h in ${knows:-node1 node2}; do echo "$h,"; done ;;
gethosts | -l) echo "${hostlist:-node1 node2}" ;;
status)
    case $name in fence_*) ;; *) exit 0 ;; esac
    case " ${knows:-node1 node2} " in *" $host "*) exit 0 ;; *) exit 1 ;; esac
    ;;
esac
exit 0
