"""What automatic updates do to a host."""

# The library gets a new inode, so that every process has an outdated one. apt's hook then runs needrestart like this.
REPLACE_LIBRARY = 'f=$(echo /usr/lib/*/libc.so.6); cp -p $f $f.new; mv $f.new $f; needrestart -r a -l 2>&1'
# The first removes every address that is not in the interface's configuration, and the second may.
RECONFIGURE_NETWORK = ["networkctl reconfigure eth0", "systemctl restart systemd-networkd"]


def unattended_upgrade(package: str) -> str:
    """Returns a command that publishes a newer package in a repository, and has it installed from there."""
    return f"""mkdir -p /srv/updates; cd /srv/updates; cp {package} new.deb; name=$(dpkg-deb -f new.deb Package) version=$(dpkg-deb -f new.deb Version)
        {{ dpkg-deb -f new.deb; echo Filename: ./new.deb; stat -c 'Size: %s' new.deb; echo SHA256: $(sha256sum < new.deb | tr -d -); }} > Packages
        echo 'deb [trusted=yes] copy:/srv/updates ./' > /etc/apt/sources.list.d/updates.list; apt-get -qq update
        echo 'Unattended-Upgrade::Origins-Pattern {{ "site=*"; }};' > /etc/apt/apt.conf.d/90updates
        NEEDRESTART_MODE=a unattended-upgrade -v; [ $(dpkg-query -Wf '${{Version}}' $name) = $version ]"""
