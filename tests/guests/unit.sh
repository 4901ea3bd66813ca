# In a guest with systemd: whatever becomes of the daemon, its unit leaves the services alone. Only a stop of the unit
# ends them. The directory /share has the executable and the unit.
set -eu
cp /share/crm-unit/crm /usr/bin/crm
cp /share/crm-unit/crm.service /usr/lib/systemd/system/
# A service with a process of its own, which notes each start and stop.
cat > /etc/init.d/counted <<'END'
#!/bin/sh
case $1 in
start) [ -e /run/counted ] || { echo start >> /srv/record; setsid sleep infinity < /dev/null > /dev/null 2>&1 &
    echo $! > /run/counted; } ;;
stop) [ ! -e /run/counted ] || { echo stop >> /srv/record; kill "$(cat /run/counted)"; rm /run/counted; } ;;
status) [ -e /run/counted ] && kill -0 "$(cat /run/counted)" || exit 3 ;;
esac
END
chmod 755 /etc/init.d/counted
mkdir -p /srv
systemctl daemon-reload

main() { systemctl show --property MainPID --value crm; }
incarnation() { pgrep --full 'crmd guarded' || true; }
# Waits for a daemon whose process is not $1.
another() {
    until [ -n "$(incarnation)" ] && [ "$(incarnation)" != "$1" ]; do sleep 0.1; done
    crm cluster wait_for_startup 60
}
untouched() {
    [ "$(cat /srv/record)" = start ] && kill -0 "$(cat /run/counted)" || {
        echo "$1 has disturbed the service: $(cat /srv/record)"
        exit 1
    }
}

crm cluster init name=unit address="$1"
[ "$(systemctl is-enabled crm)" = enabled ] || { echo "the cluster will not start with the machine"; exit 1; }
crm configure <<'END'
property stonith-enabled=false
primitive s lsb:counted op monitor interval=1s
END
crm cluster wait 60
untouched "the start"

before=$(incarnation)
kill -KILL "$before"
another "$before"
untouched "a crash of the daemon"

before=$(incarnation)
kill -KILL "$(main)"
another "$before"
untouched "a crash of the daemon and its supervisor"

# An upgrade, as packages do it.
before=$(incarnation)
cp /share/crm-unit/crm /usr/bin/crm.new
mv /usr/bin/crm.new /usr/bin/crm
systemctl daemon-reload
systemctl restart crm
another "$before"
untouched "an upgrade"

before=$(incarnation)
crm cluster restart
another "$before"
untouched "'crm cluster restart'"

# The unit's own watchdog, made faster for the test.
mkdir -p /run/systemd/system/crm.service.d
printf '[Service]\nWatchdogSec=3s\n' > /run/systemd/system/crm.service.d/watchdog.conf
systemctl daemon-reload
systemctl restart crm
crm cluster wait_for_startup 60
before=$(incarnation)
kill -STOP "$(main)"
another "$before"
untouched "a supervisor that hangs"

systemctl stop crm
[ "$(tail -n 1 /srv/record)" = stop ] || { echo "a stop of the unit has not stopped the service"; exit 1; }
