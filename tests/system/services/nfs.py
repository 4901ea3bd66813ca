"""An NFS server outside the cluster, with a web site and a new database."""

from lab import GuestLab, Host

from .drbd_by_hand import ADDRESS

VISIT = f"""<?php
$db = new mysqli('{ADDRESS}', 'soak', '', 'soak');
$db->query('insert ignore into written values (' . (int) $_GET['id'] . ')');
echo $db->query('select sum(id) from written')->fetch_row()[0];
"""
EXPORT = """modprobe nfsd
    mountpoint -q /proc/fs/nfsd || mount -t nfsd nfsd /proc/fs/nfsd
    exportfs -o rw,no_root_squash,no_subtree_check,fsid=0 '*:/srv'
    rpc.mountd -N 2 -N 3 < /dev/null > /dev/null 2>&1
    rpc.nfsd -N 3 --grace-time 10 --lease-time 10 2"""


def start_nfs_server(server: Host) -> None:
    server.run(f"mkfs.ext4 -qF {GuestLab.disk}; mount {GuestLab.disk} /srv; cp -a /var/lib/mysql /srv")
    server.write("/srv/web/htdocs/index.html", "from NFS\n")
    server.write("/srv/web/htdocs/visit.php", VISIT)
    server.run(EXPORT)
