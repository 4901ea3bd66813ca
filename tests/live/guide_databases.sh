#!/bin/sh
# Gives a host what a new installation of a database's package has, with small files. $1: postgresql or mariadb.
set -eu
printf '%s\n' '10.94.0.11 node1' '10.94.0.12 node2' '10.94.0.13 node3' >> /etc/hosts
# What systemd-tmpfiles does at each boot.
echo 'chmod 1777 /tmp /var/tmp' > /srv/boot.sh
case $1 in
postgresql)
    echo 'install -d -o postgres -g postgres /run/postgresql' >> /srv/boot.sh
    sh /srv/boot.sh
    # The page disables the daemon's start at boot.
    daemon='exit'
    rm -f /etc/postgresql
    install -d -o postgres -g postgres /etc/postgresql /var/lib/postgresql /var/log/postgresql
    pg_createcluster --locale=C.UTF-8 -o ssl=off -o shared_buffers=16MB 15 main -- --no-sync
    ;;
mariadb)
    echo 'install -d -o mysql -g mysql /run/mysqld' >> /srv/boot.sh
    sh /srv/boot.sh
    daemon=':'
    rm /etc/mysql
    cp -rL /.machine/etc/mysql /etc/mysql
    printf '%s\n' '[mysqld]' innodb_buffer_pool_size=16M innodb_log_file_size=8M innodb_use_native_aio=0 \
        wsrep_provider_options=gcache.size=8M > /etc/mysql/mariadb.conf.d/70-small.cnf
    mariadb-install-db --user=mysql --skip-test-db
    ;;
esac
echo "touch /run/booted; $daemon" >> /srv/boot.sh
