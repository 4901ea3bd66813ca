#!/bin/sh
# Simulates drbdadm, drbdsetup, modprobe, modinfo, crm_master and crm_resource, by the name it is called with.
# Files in its directory: version, up (what drbdsetup prints while the resource is up), state (what it prints
# now), stacked, located; it writes calls and score.
cd "${0%/*}" || exit 20
version=$(cat version)
log() { echo "$1" >> calls; }
role() { sed -i "/^_role=\|^exists resource/s/Primary\|Secondary/$1/" state; }
case ${0##*/}:" $* " in
crm_master:*" -v "*) for word; do echo "$word" > score; done ;;
crm_master:*" -D "*) echo none > score ;;
crm_master:*) echo 1 ;;
crm_resource:*) cat located ;;
modinfo:*) echo "$version" ;;
modprobe:*) log modprobe; echo "version: $version (api:1)" > /proc/drbd ;;
# The real one exits with ENODEV for a resource that is down.
drbdsetup:*" sh-status "*) sed '/^exists/d' state; [ -s state ] || exit 19 ;;
drbdsetup:*" events2 "*) sed '/^exists/!d' state ;;
drbdsetup:*" down "*) log down; : > state ;;
drbdsetup:*) ;;
drbdadm:*" --version "* | drbdadm:*" sh-mod-parms "* | drbdadm:*" -d "*) ;;
drbdadm:*)
    case " $* " in *" -S "* | *" --stacked "*) [ -e stacked ] ;; *) [ ! -e stacked ] ;; esac || exit 1
    case " $* " in
    *" sh-dev "*) echo "$PWD/device" ;;
    *" --skip-net "*) case $version in 8*) exit 1 ;; esac; log attach; cp up state ;;
    *" attach "*) log attach; cp up state ;;
    *" adjust "*) log adjust; [ -s state ] || cp up state ;;
    *" primary "*) log primary; grep -q UpToDate state || exit 17; role Primary ;;
    *" secondary "*) log secondary; role Secondary ;;
    *" down "*) log down; : > state ;;
    *" unfence-peer "*) log "unfence-peer ${OCF_RESKEY_unfence_extra_args-}" ;;
    *) for word; do case $word in check-resize | new-* | outdate) log "$word" ;; esac; done ;;
    esac
    ;;
esac
