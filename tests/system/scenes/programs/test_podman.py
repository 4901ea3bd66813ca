"""A promotable bundle on the real podman, with crm in the image."""

from lab import LabTest
from offered import ON_DEBIAN_13

# The hosts are containers themselves.
CONTAINERS = '[containers]\nkeyring = false\ncgroups = "disabled"\ndefault_ulimits = []\n[engine]\ncgroup_manager = "cgroupfs"\n'
STORAGE = '[storage]\ndriver = "vfs"\ngraphroot = "/srv/containers"\nrunroot = "/run/containers/storage"\n'
IMAGE = r"""mkdir -p /root/image/{usr/sbin,run,tmp,var/log}; cd /root/image
    programs=$(echo /usr/bin/crm /bin/true /bin/sh /lib/*/libgnutls.so.30)
    cp -L --parents $programs $(ldd $programs | grep -o '/[^ ]*\.so[^ :]*' | sort -u) /etc/passwd /etc/group .
    crm links --to ../bin/crm usr/sbin; ln -sf ../bin/crm usr/sbin/pacemaker-remoted
    tar -c . | podman import - localhost/store"""
CONFIGURATION = """\
primitive db ocf:pacemaker:Stateful op monitor interval=10s role=Promoted op monitor interval=20s role=Unpromoted
bundle store podman image=localhost/store replicas=2 promoted-max=1 network=host network control-port=3123 \
    primitive db meta container-attribute-target=host remote-failure-timeout=30s
op_defaults timeout=100s
"""
PROMOTED = "crm_mon -1 | grep -oP ':\\s+Promoted \\Knode.'"


class Bundle(LabTest):
    release = 13
    offered = ON_DEBIAN_13

    @classmethod
    def prepare(cls) -> None:
        super().prepare()
        for host in cls.hosts:
            host.apt_install("podman")
            host.write("/etc/containers/containers.conf", CONTAINERS)
            host.write("/etc/containers/storage.conf", STORAGE)
            host.write("/etc/pacemaker/authkey", "0123456789abcdef" * 16, "400")
            host.run(IMAGE)
            host.run("podman run --rm --network=host localhost/store /bin/true")
        cls.hosts[0].run("crm configure", CONFIGURATION)

    def test_promotion_recovery_and_stop(self) -> None:
        first = self.hosts[0]
        name = first.wait_for(PROMOTED)
        first.wait_for("crm cluster wait && crm cluster health")
        for host in self.hosts:
            host.run("crm_attribute -l reboot -n master-db -G; grep . /var/log/pacemaker/bundles/store-?/crm-remoted.log")
        promoted = next(host for host in self.hosts if host.name == name)
        promoted.run("podman kill --all")
        promoted.wait_for(f"podman ps -q | grep . && crm cluster wait && {PROMOTED}")

        first.run("crm configure location nowhere store rule role=Promoted -inf: defined '#uname'")
        first.wait_for("crm --json cluster health | grep resource-not-promoted")
        first.run("crm -w resource stop store")
        self.assertEqual([host.run("podman ps -q") for host in self.hosts], ["", ""])
        self.assert_nobody_fenced()
