# An NFS server with a web site and a new database.
mkfs.ext4 -qF /dev/lab/data
mount /dev/lab/data /srv
mkdir -p /srv/web/htdocs
echo 'from NFS' > /srv/web/htdocs/index.html
cat > /srv/web/htdocs/visit.php << 'END'
<?php
$db = new mysqli('192.0.2.120', 'client', '', 'shop');
$db->query('insert ignore into sold values (' . (int) $_GET['thing'] . ')');
echo $db->query('select sum(thing) from sold')->fetch_row()[0];
END
cp -a /var/lib/mysql /srv/
modprobe nfsd
mount -t nfsd nfsd /proc/fs/nfsd
exportfs -o rw,no_root_squash,no_subtree_check,fsid=0 '*:/srv'
rpc.mountd -N 2 -N 3 < /dev/null > /dev/null 2>&1
rpc.nfsd -N 3 --grace-time 10 --lease-time 10 2
