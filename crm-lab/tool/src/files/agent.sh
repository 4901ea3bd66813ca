#!/bin/sh
# The lab's stand-in for a resource agent. It ignores its parameters, and keeps its state in /run/lab.

if [ "$1" = meta-data ]; then
    cat << 'END'
@METADATA@
END
    exit 0
fi

resource=${OCF_RESOURCE_INSTANCE%:*}
state=/run/lab/$resource
[ "${OCF_RESKEY_CRM_meta_globally_unique:-}" = true ] && state=/run/lab/$OCF_RESOURCE_INSTANCE

# The resource's profile has a line "ACTION SECONDS" for each duration, and the promotion scores.
duration='' recorded_score='' promoted_score=10 unpromoted_score=5
if [ -e "/opt/lab/profiles/$resource" ]; then
    while read -r key value; do
        case $key in
        "$1") duration=$value ;;
        "score-on-${OCF_RESKEY_CRM_meta_on_node:-}") recorded_score=$value ;;
        promoted-score) promoted_score=$value ;;
        unpromoted-score) unpromoted_score=$value ;;
        esac
    done < "/opt/lab/profiles/$resource"
fi

# An instance that was taken over keeps its node's score from production until it changes its role.
case $1 in start | stop | promote | demote) rm -f "$state.recorded" ;; esac
if [ -n "$recorded_score" ] && [ -e "$state.recorded" ]; then
    promoted_score=$recorded_score unpromoted_score=$recorded_score
fi

work() { [ -z "$duration" ] || sleep "$duration"; }
is_promotable() { [ "${OCF_RESKEY_CRM_meta_promoted_max:-${OCF_RESKEY_CRM_meta_master_max:-0}}" -gt 0 ]; }
score() { ! is_promotable || crm_master -l reboot "$@" || true; }

# 'crm lab fail' leaves a file to make an action fail once, or to learn when a failure has been noticed.
fault=/run/lab-faults/$resource
noticed() { [ ! -e "$fault.monitor" ] || rm -f "$fault.monitor"; }
case $1 in start | stop | promote | demote)
    noticed
    if [ -e "$fault.$1" ]; then
        rm -f "$fault.$1"
        echo "ocf-exit-reason:failed by 'crm lab fail'" >&2
        exit 1
    fi
    ;;
esac

# A role is taken at the beginning of an action and given up at its end, so that overlaps are seen in full.
case $1 in
start | migrate_from)
    : >> "$state.started"
    work
    score -v "$unpromoted_score"
    ;;
stop | migrate_to)
    [ ! -e "$state.started" ] || work
    rm -f "$state.promoted" "$state.started"
    score -D
    ;;
promote)
    [ -e "$state.started" ] || exit 7
    : >> "$state.promoted"
    work
    score -v "$promoted_score"
    ;;
demote)
    [ -e "$state.started" ] || exit 7
    work
    rm -f "$state.promoted"
    score -v "$unpromoted_score"
    ;;
monitor)
    if [ ! -e "$state.started" ]; then
        noticed
        exit 7
    fi
    work
    if [ -e "$state.promoted" ]; then
        score -v "$promoted_score"
        exit 8
    fi
    score -v "$unpromoted_score"
    ;;
notify) work ;;
validate-all) ;;
*) exit 3 ;;
esac
