# Calls an agent as a cluster would, and prints each exit status with the state afterwards.
# $1: the agent's command; $2: what prints the state; then actions, or commands that begin with "!".
agent=$1 state=$2
shift 2
mkdir -p /run/tools /run/resource-agents
cat > /run/tools/crm_master << 'END'
#!/bin/sh
case "$*" in *-v\ *) all=$*; echo "${all##*-v }" ;; *-D*) echo none ;; *) exit 0 ;; esac > /run/score
END
chmod 755 /run/tools/crm_master
echo none > /run/score
export PATH=/run/tools:$PATH HA_SBIN_DIR=/run/tools OCF_ROOT=/usr/lib/ocf OCF_RESOURCE_INSTANCE=r HA_LOGFILE=/var/log/crm.log \
    OCF_RESKEY_CRM_meta_timeout=120000 OCF_RESKEY_CRM_meta_interval=10000 OCF_RESKEY_crm_feature_set=3.16.2
for action; do
    status=0
    case $action in
    !*) eval "${action#!}" ;;
    *) $agent $action || status=$? ;;
    esac < /dev/null >> /var/log/crm.log 2>&1
    echo "$action: $status, $(eval "$state" 2> /dev/null | xargs)"
done
