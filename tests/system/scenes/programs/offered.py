"""The further packages of these scenes. Each list builds a root, which takes minutes, so the scenes of a release share one."""

ON_DEBIAN_12 = "mariadb-backup postgresql python3-apt redis-server"
PUPPET = "puppet-module-voxpupuli-corosync puppet-module-puppetlabs-augeas-core ruby-augeas"
FOR_MIGRATION = f"{PUPPET} python3-apt"
ON_DEBIAN_13 = "booth booth-pacemaker podman"
