# A pair of database servers fit to follow each other: the second host's is a copy of the first one's, which
# serves for that and ends.
mkdir -p /srv/postgres /run/lab-postgres
bin=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
ln -s "$bin" /srv/postgres/bin
chown postgres: /srv/postgres /run/lab-postgres
owner() { timeout 300 su postgres -s /bin/sh -c "cd /srv/postgres; $1"; }
if [ "$(hostname)" = node1 ]; then
    owner 'bin/initdb -A trust -N -D data' > /dev/null
    cat >> /srv/postgres/data/postgresql.conf <<END
port = 5434
listen_addresses = '*'
unix_socket_directories = '/run/lab-postgres'
fsync = off
wal_keep_size = 64MB
wal_retrieve_retry_interval = 500ms
wal_sender_timeout = 10s
END
    for database in all replication; do
        echo "host $database postgres 10.94.0.0/24 trust"
    done >> /srv/postgres/data/pg_hba.conf
    owner 'exec bin/postgres -D data' > /srv/postgres/first-log 2>&1
else
    owner 'until bin/pg_basebackup -h node1 -p 5434 -c fast -D data; do sleep 0.2; done' 2> /dev/null
    # The answer may be lost with the server; if this does not end it, the first host says so.
    owner "bin/psql -h node1 -p 5434 -c \"copy (select 1) to program '../bin/pg_ctl -D . -W stop'\"" > /dev/null 2>&1 || :
fi
