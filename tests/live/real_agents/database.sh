#!/bin/sh
# Prepares a host for the database tests. $1: where the server is installed on the machine.
set -eu
if [ "$1" != /usr ] && [ ! -e "$1" ]; then
    mkdir -p "$(dirname "$1")"
    ln -s /usr/src "$1"
fi
server=$1/bin/mysqld
for other in "$1/bin/mariadbd" "$1/sbin/mariadbd"; do
    [ ! -x "$other" ] || server=$other
done
ln -s "$server" /srv/server
number=$(hostname | tr -dc 0-9)
mkdir -p /srv/db/data /srv/db/tmp

cat > /srv/db/my.cnf << END
[mysqld]
server_id=$number
log_bin=binlog
relay_log=relay
tmpdir=/srv/db/tmp
skip_name_resolve
innodb_buffer_pool_size=16M
innodb_use_native_aio=0
performance_schema=0
loose_mysqlx=0
END
if "$server" --version | grep -q MariaDB; then
    printf '%s\n' log_slave_updates=1 gtid_strict_mode=1 innodb_log_file_size=8M
else
    printf '%s\n' gtid_mode=ON enforce_gtid_consistency=ON innodb_redo_log_capacity=8M
fi >> /srv/db/my.cnf

# Replication begins with a wrong password. The right one has a quote, a non-ASCII letter and a trailing space.
cat > /srv/db/accounts.sql << 'END'
SET NAMES utf8mb4;
SET sql_log_bin=0;
CREATE USER IF NOT EXISTS repl@localhost IDENTIFIED BY 'séc''ret ', repl@'%' IDENTIFIED BY 'wrong', app@'%';
GRANT ALL ON *.* TO repl@localhost, repl@'%';
GRANT INSERT ON *.* TO app@'%';
END
chown -R nobody /srv/db

# An option file as configuration management leaves it, which the agent must not use for replication.
printf '[client]\nuser=root\npassword=other\n' > /srv/client.cnf
cat > /usr/local/sbin/sql << END
#!/bin/sh
exec $1/bin/mysql --no-defaults --default-character-set=utf8mb4 -uroot -S /run/db/socket -N "\$@"
END
chmod 755 /usr/local/sbin/sql

# Replication uses the second network, so that it can be blocked alone. Host names differ from node names.
printf '%s\n' '127.0.0.1 localhost' '10.94.1.11 node1' '10.94.1.12 node2' > /etc/hosts
cat > /srv/boot.sh << END
hostname node$number.example.com
printf '%s\n' '127.0.0.1 localhost' '10.94.1.11 node1' '10.94.1.12 node2' > /etc/hosts
END
sh /srv/boot.sh
