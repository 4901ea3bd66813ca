"""Installation, upgrade and removal of the packages. The tests of a class are steps, in the order of their numbers."""

import json
import os
import subprocess

from lab import (
    CURRENT,
    FOR_COROSYNC,
    OLD,
    REPOSITORY,
    TOKEN,
    CrmOnCorosync,
    Host,
    LabTest,
)

COMMANDS = "/usr/sbin/{crm,crm_mon,cibadmin,crm_attribute}"
NGINX = "crm configure primitive web systemd:nginx op monitor interval=5s op start timeout=120s op stop timeout=120s"
# The start of the message with which a package refuses to replace release 0.4.0, and the two ways that it names.
TOO_OLD = "release 0.4.0 is running here.*\n.*all nodes to release 0.5 first.* or stop the cluster on all nodes"


def main_pid(host: Host, unit: str) -> str:
    host.wait_for(f"systemctl is-active {unit}")
    return host.run(f"systemctl show --value -p MainPID {unit}")


def crm_package(host: Host) -> str:
    """Shares the package under test, and returns its path on the host."""
    return host.lab.share(CURRENT.path())


def copy_checkout(host: Host) -> None:
    """Creates /root/crm with what the packaging scripts need, and the executable under test as its debug build."""
    archive = host.lab.directory / "checkout.tar"
    subprocess.run(["tar", "-cf", archive, "CHANGELOG.md", "LICENSE", "README.md", "docs", "packaging"], cwd=REPOSITORY, check=True)
    host.run(f"""mkdir -p /root/crm/target/debug; cd /root/crm; tar -xf {host.lab.share(archive)}
        dpkg-deb --fsys-tarfile {crm_package(host)} | tar -x -C target/debug --strip-components=3 ./usr/bin/crm""")


def write_stand_in(host: Host, version: str) -> None:
    """Creates the files of a tiny package of crm in /root/old. Its daemon only sleeps."""
    host.run("rm -rf /root/old")
    host.write("/root/old/usr/bin/crm", f"#!/bin/sh\necho crm {version}\n", "755")
    host.write("/root/old/usr/lib/systemd/system/crm.service", "[Service]\nExecStart=/bin/sleep infinity\n")


class OneHost(LabTest):
    host_count = 1

    @classmethod
    def prepare(cls) -> None:
        """Leaves the host as it has booted."""

    @property
    def host(self) -> Host:
        return self.hosts[0]

    def assert_commands_are_ours(self) -> None:
        self.assertEqual(set(self.host.run(f"realpath -e $(command -v crm) {COMMANDS}").split()), {"/usr/bin/crm"})

    def assert_nothing_is_left(self) -> None:
        links = "find /etc /usr/sbin /usr/lib/systemd /usr/libexec /usr/lib/pacemaker \\( -lname '*/crm*' -o -lname 'crm*' \\) 2> /dev/null || true"
        self.assertEqual(self.host.run(links), "")
        self.assertEqual(self.host.attempt("ls -d /usr/share/pacemaker /etc/corosync /usr/lib/crm").stdout, "")


class OverPacemaker(OneHost):
    def test_1_crm_is_this_product_beside_crmsh(self) -> None:
        self.host.apt_install("pacemaker", "crmsh", "sbd")
        self.assertIn("sbd.service", self.host.run("systemctl show -p Requires pacemaker"))
        self.host.install()
        self.assert_commands_are_ours()
        self.host.install()
        self.host.apt_install("crmsh")
        self.assert_commands_are_ours()
        self.assertIn("python", self.host.run("head -n 1 /usr/sbin/crmsh"))
        self.host.run("test ! -e /usr/share/bash-completion/completions/crm")

    def test_2_the_daemon_starts_without_sbd(self) -> None:
        self.assertNotIn("sbd", self.host.run("systemctl show -p Requires crm pacemaker corosync"))
        self.host.run("crm cluster init name=web; systemctl is-active crm")

    def test_3_autoremove_keeps_the_agents_of_pacemaker(self) -> None:
        self.host.run("apt-get -qy autoremove; test -x /usr/lib/ocf/resource.d/pacemaker/attribute")

    def assert_is_refused(self, package: str) -> None:
        result = self.host.attempt(f"apt-get -qy --no-install-recommends install {package}")
        self.assertNotEqual(result.status, 0)
        self.assertIn("would remove crm from this cluster node", result.output)
        self.assertEqual(self.host.run("dpkg --audit; dpkg-query -Wf '${Status}' crm"), "install ok installed")

    def test_4_an_installation_by_name_does_not_remove_a_member(self) -> None:
        daemon = main_pid(self.host, "crm")
        self.host.run("crm cluster disable")
        for package in "pacemaker", "corosync", "pacemaker-cli-utils":
            self.assert_is_refused(package)
        self.assertEqual(main_pid(self.host, "crm"), daemon)

        # As at boot, before the daemon has started.
        self.host.run("crm cluster enable; crm cluster stop")
        self.assert_is_refused("pacemaker")

    def test_5_pacemaker_and_crmsh_come_back_intact(self) -> None:
        self.host.run("crm cluster disable")
        self.host.reboot()
        self.host.apt_install("pacemaker", "corosync", "pacemaker-cli-utils")
        self.host.run("apt-get -qy purge crm")
        self.assertIn("python", self.host.run("head -n 1 $(command -v crm)"))
        self.assertEqual(self.host.run("dpkg --verify crmsh pacemaker pacemaker-common pacemaker-cli-utils corosync"), "")
        self.assertNotIn("crm", self.host.run("dpkg-divert --list"))


class FreshHost(OneHost):
    def test_0_the_unit_is_enabled_and_waits_for_a_configuration(self) -> None:
        self.host.install()
        self.host.reboot()
        self.host.run("systemctl is-enabled crm")
        self.assertEqual(self.host.attempt("systemctl is-active crm").stdout.strip(), "inactive")
        self.host.run("printf 'crm 1 > - **REMOVE**\npacemaker - < 2 /pacemaker.deb\n' | /usr/lib/crm/apt-guard")

    def test_1_the_daemons_are_restarted_until_they_start(self) -> None:
        self.host.install()
        self.host.run("crm cluster init name=web; systemctl stop crm; head -c 256 /dev/urandom > /etc/pacemaker/authkey")
        for unit in ("crm", "crm-remoted"):
            # Without a pause, the default limit of 5 starts in 10 s is reached on any machine.
            self.host.write(f"/run/systemd/system/{unit}.service.d/fail.conf", f"[Service]\nExecStartPre=test -e /run/{unit}.ok\nRestartSec=0\n")
            self.host.run(f"systemctl daemon-reload; ! systemctl start {unit}")
            self.host.wait_for(f"test $(systemctl show --value -p NRestarts {unit}) -gt 10")
            self.host.run(f"touch /run/{unit}.ok")
            self.host.wait_for(f"systemctl is-active {unit}")
            self.host.run(f"systemctl stop {unit}")

    def test_2_the_console_is_ready_when_its_unit_has_started(self) -> None:
        self.host.run("systemctl enable --now crm-web; crm web login")

    def test_3_the_remote_daemon_reads_the_settings_of_pacemaker(self) -> None:
        self.host.run("echo PCMK_remote_port=3999 > /etc/default/pacemaker; systemctl start crm-remoted")
        self.assertIn("crm", self.host.run("ss -Htlnp 'sport = 3999'"))

    def test_4_a_purge_removes_what_the_daemon_has_created(self) -> None:
        self.host.run("test -L /etc/corosync/corosync.conf; test -f /usr/share/pacemaker/pacemaker-3.9.rng")
        drop_in = "/run/systemd/system/left.service.d/zz-crm.conf"
        self.host.run(f"install -D /dev/null {drop_in}")
        self.host.run(f"apt-get -qy purge crm; test -f /etc/crm/cluster.conf; test ! -e {drop_in}")
        self.assert_nothing_is_left()

    def test_5_the_tarball_runs_from_usr_local(self) -> None:
        copy_checkout(self.host)
        self.host.run("cd /root/crm; tar -xf $(packaging/tarball debug) -C /usr/local; systemctl daemon-reload; systemctl start crm")
        self.assertEqual(self.host.run(f"realpath /proc/{main_pid(self.host, 'crm')}/exe"), "/usr/local/bin/crm")
        self.host.wait_for("/usr/local/sbin/crm_mon -1")


class OverAnOldRelease(OneHost):
    def start_stand_in(self, version: str) -> None:
        write_stand_in(self.host, version)
        control = f"Package: crm\nVersion: {version}\nArchitecture: all\nMaintainer: Test <test@example.org>\nDescription: stand-in\n"
        self.host.write("/root/old/DEBIAN/control", control)
        self.host.run("dpkg --purge crm; dpkg-deb --build /root/old; dpkg -i /root/old.deb; systemctl daemon-reload; systemctl start crm")

    def assert_is_refused(self) -> None:
        result = self.host.attempt(f"apt-get -qy --no-install-recommends install {crm_package(self.host)}")
        self.assertNotEqual(result.status, 0)
        self.assertRegex(result.output, TOO_OLD)
        self.assertEqual(self.host.run("dpkg --audit; dpkg-query -Wf '${Status}' crm"), "install ok installed")
        self.assertEqual(self.host.run("crm --version"), "crm 0.4.0")

    def test_1_a_running_release_before_0_5_is_not_replaced(self) -> None:
        self.start_stand_in("0.4.0")
        daemon = main_pid(self.host, "crm")
        self.assert_is_refused()
        self.assertEqual(main_pid(self.host, "crm"), daemon)

    def test_2_nor_is_one_that_runs_outside_its_unit(self) -> None:
        self.host.run("systemctl stop crm; mkdir -p /run/crm; systemd-run --unit by-hand flock /run/crm/crmd.lock sleep infinity")
        self.host.wait_for("! flock --nonblock /run/crm/crmd.lock true")
        self.assert_is_refused()

    def test_3_a_stopped_one_is_replaced(self) -> None:
        self.host.run("systemctl stop by-hand")
        self.host.install()
        self.assert_commands_are_ours()

    def test_4_a_running_build_of_0_5_is_replaced(self) -> None:
        self.start_stand_in("0.5.0~released")
        self.host.install()
        self.assert_commands_are_ours()


class Upgrade(LabTest):
    """Two members and a remote node of the last release."""

    host_count = 3
    remote_count = 1

    @classmethod
    def prepare(cls) -> None:
        first, _, remote = cls.hosts
        cls.lab.install(OLD)
        cls.cluster.start()
        first.run("crm configure property remote-failure-timeout=60s")
        cls.cluster.add_fencing()
        cls.cluster.join_remote(remote)
        first.run(f"{NGINX}; crm configure clone webs web")

    def test_no_service_restarts_and_nothing_is_asked(self) -> None:
        first, _, remote = self.hosts
        services = [main_pid(host, "nginx") for host in self.hosts]
        remoted = main_pid(remote, "crm-remoted")
        for host in self.hosts[:2]:
            daemon = main_pid(host, "crm")
            host.install()
            self.assertNotEqual(main_pid(host, "crm"), daemon)
            host.run("test -f /usr/share/doc/crm/cluster.conf.example")
            host.wait_for("crm cluster health")
        self.assertIn("systemctl restart crm-remoted", remote.install())
        self.assertEqual(main_pid(remote, "crm-remoted"), remoted)
        # The old daemon still runs built-in agents, although its executable has been replaced.
        first.run("crm configure", "primitive app ocf:crm:Dummy\nlocation app-remote app inf: node3\ncommit\n")
        first.wait_for("crm resource status app | grep node3")
        self.assertEqual([main_pid(host, "nginx") for host in self.hosts], services)
        self.assert_nobody_fenced()


class OnCorosync(LabTest):
    early_start: str

    @classmethod
    def prepare(cls) -> None:
        cls.cluster = CrmOnCorosync(cls.lab)
        # Corosync must come as a dependency.
        cls.lab.install(FOR_COROSYNC)
        cls.hosts[0].write("/etc/corosync/corosync.conf", cls.cluster.conf())
        cls.early_start = cls.hosts[0].attempt("crm cluster start").output

        cls.cluster.start()
        cls.hosts[0].wait_for("crm status | grep '2 of 2 nodes available, with quorum'")
        cls.cluster.add_fencing()
        cls.hosts[0].run(f"{NGINX}; crm configure clone webs web")

    def test_1_a_restart_of_corosync_leaves_the_services_running(self) -> None:
        services = [main_pid(host, "nginx") for host in self.hosts]
        host = self.hosts[0]
        for command in ("systemctl restart corosync", "apt-get -qy --reinstall install corosync"):
            daemon = main_pid(host, "crm")
            host.run(f"{command}; crm cluster wait")
            self.assertNotEqual(main_pid(host, "crm"), daemon)
            host.wait_for("crm cluster health")
            self.assertEqual([main_pid(host, "nginx") for host in self.hosts], services)
        self.assert_nobody_fenced()

    def test_2_a_start_without_cluster_conf_names_that_file(self) -> None:
        self.assertIn("there is no /etc/crm/cluster.conf", self.early_start)

    def test_3_the_failure_timeout_is_that_of_corosync(self) -> None:
        seconds = self.hosts[0].run("crm metrics | grep ^crm_failure_timeout_seconds").split()[-1]
        self.assertAlmostEqual(float(seconds), 2.2 * TOKEN / 1000)
        self.assertIn("/etc/corosync/corosync.conf", self.hosts[0].attempt("crm corosync show").output)

    def test_4_a_delayed_restart_of_corosync_stops_the_services_first(self) -> None:
        host = self.hosts[0]
        delay = "/run/systemd/system/corosync.service.d/delay.conf"
        host.write(delay, "[Service]\nExecStartPre=/bin/sleep infinity\n")
        host.run("systemctl daemon-reload; systemctl restart --no-block corosync")
        host.wait_for("pgrep -f '^/bin/sleep infinity'")
        self.assertFalse(host.is_active("nginx"))

        host.run(f"systemctl stop corosync; rm {delay}; systemctl daemon-reload; systemctl start crm")
        host.wait_for("crm cluster health")
        self.assert_nobody_fenced()

    def test_5_an_incident_names_the_crash_of_corosync(self) -> None:
        survivor, victim = self.hosts
        victim.run("pkill -KILL -x corosync")
        cause = f"the daemon of {victim} exited: Corosync has stopped or crashed"
        survivor.wait_for(f"crm incident list | grep '{cause}'")
        events = json.loads(survivor.run("crm --json history events"))
        self.assertEqual({event["interval_ms"] for event in events if event.get("code") == "lost"}, {round(2.2 * TOKEN)})


class Rpm(OneHost):
    """rpmbuild and dnf, with stand-ins for the packages of an RPM distribution."""

    # Only the root of Debian 13 has rpm and dnf.
    __test__ = os.environ.get("HOSTS_RELEASE") == "13"

    @classmethod
    def prepare(cls) -> None:
        copy_checkout(cls.hosts[0])
        cls.hosts[0].run(r"""cd /root/crm; mkdir /rpms
            mv $(packaging/rpm/build debug) /rpms/crm.rpm
            mv $(CRM_PACKAGE_VERSION=99 packaging/rpm/build debug) /rpms/next.rpm
            mv $(packaging/rpm/build --for-corosync debug) /rpms/for-corosync.rpm
            rpmbuild --quiet -bb --define '_rpmdir /rpms' --define '_build_name_fmt %%{NAME}.rpm' --define '_buildshell /bin/bash' \
                --define "libraries $(rpm -qp --requires /rpms/crm.rpm | grep -E '\.so|^rtld' | xargs)" packaging/rpm/stand-ins.spec""")

    def dnf(self, arguments: str) -> str:
        output = self.host.run(f"cd /rpms; dnf -y --releasever=1 --setopt=clean_requirements_on_remove=false {arguments} 2>&1")
        # A failed scriptlet does not change the exit status.
        self.assertNotRegex(output, "scriptlet failed|Error in|remove failed")
        return output

    def installed(self) -> set[str]:
        return set(self.host.run("rpm -qa --qf '%{NAME} '").split())

    def install_pacemaker(self) -> None:
        self.dnf("install ./{base,corosync,pacemaker,pacemaker-cli,pcs,crmsh}.rpm")
        self.host.run("systemctl daemon-reload; systemctl enable --now corosync pacemaker")

    def pam_includes(self) -> list[str]:
        return self.host.run("awk '$2 == \"include\" { print $3 }' /etc/pam.d/crm-web").split()

    def test_0_the_spec_file_has_the_version_of_the_executable(self) -> None:
        version = self.host.run("cd /root/crm; rpmspec -q --qf 'crm %{VERSION}' packaging/rpm/crm.spec")
        self.assertEqual(version, self.host.run("/root/crm/target/debug/crm --version"))

    def test_1_it_replaces_pacemaker_and_keeps_pcs(self) -> None:
        self.install_pacemaker()
        self.host.run("echo PCMK_authkey_location=/srv/key >> /etc/sysconfig/pacemaker")
        self.dnf("install ./crm.rpm")
        self.assertEqual(self.installed(), {"base", "crm", "pcs"})
        self.assert_commands_are_ours()
        self.assertEqual(self.host.run("realpath -e /usr/sbin/corosync-quorumtool"), "/usr/bin/crm")
        self.assertEqual(self.host.run("systemctl show --value -p Id pacemaker corosync").split(), ["crm.service"] * 2)
        # The old daemons were stopped while the commands were still theirs.
        self.assertEqual(self.host.run("cat /run/{pacemaker,corosync}.stopped").split(), ["stand-in"] * 2)
        self.assertIn("<resource-agent", self.host.run("/usr/libexec/pacemaker/pacemaker-fenced metadata"))
        self.assertEqual(self.host.run("rpm --verify crm"), "")

    def test_2_settings_and_agents_without_a_substitute_remain(self) -> None:
        self.assertIn("PCMK_authkey_location=/srv/key", self.host.run("cat /etc/sysconfig/pacemaker"))
        self.assertEqual(self.host.run("find /usr/lib/ocf/resource.d/pacemaker -type f -executable -printf %f"), "attribute")
        self.assertEqual(self.pam_includes(), ["common-auth", "common-account"])

    def test_3_an_upgrade_keeps_services_and_edited_files(self) -> None:
        self.host.run(f"""crm cluster init name=web; crm configure property stonith-enabled=false; {NGINX}
            echo '# edited' | tee -a /etc/logrotate.d/crm /etc/pam.d/crm-web""")
        service, daemon = main_pid(self.host, "nginx"), main_pid(self.host, "crm")
        self.dnf("install ./next.rpm")
        self.assertNotEqual(main_pid(self.host, "crm"), daemon)
        self.host.wait_for("crm resource status web | grep node1")
        self.assertEqual(main_pid(self.host, "nginx"), service)
        self.assert_commands_are_ours()
        self.host.run("grep edited /etc/logrotate.d/crm; grep edited /etc/pam.d/crm-web; systemctl is-enabled crm")

    def test_4_a_removal_stops_the_node_and_leaves_no_links(self) -> None:
        self.dnf("remove crm")
        self.assertFalse(self.host.is_active("nginx"))
        self.assert_nothing_is_left()

    def test_5_the_variant_for_corosync_replaces_only_pacemaker(self) -> None:
        self.install_pacemaker()
        self.host.run("rm -f /etc/pam.d/crm-web; touch /etc/pam.d/password-auth")
        corosync = main_pid(self.host, "corosync")
        self.dnf("install ./for-corosync.rpm")
        self.assertEqual(self.installed(), {"base", "corosync", "crm-for-corosync", "pcs"})
        self.assert_commands_are_ours()
        self.assertEqual(main_pid(self.host, "corosync"), corosync)
        self.assertEqual(self.host.run("corosync-quorumtool"), "stand-in")
        self.assertIn("corosync.service", self.host.run("systemctl show -p Requires crm"))
        self.assertEqual(self.pam_includes(), ["password-auth"] * 2)

    def test_6_a_release_before_0_5_is_replaced_only_after_it_has_stopped(self) -> None:
        self.dnf("remove crm-for-corosync")
        write_stand_in(self.host, "0.4.0")
        spec = "Name: crm\nVersion: 0.4.0\nRelease: 1\nSummary: Stand-in\nLicense: GPL-2.0-or-later\n%description\nStand-in.\n"
        files = "%install\ncp -r /root/old/usr %{buildroot}\n%files\n/usr/bin/crm\n/usr/lib/systemd/system/crm.service\n"
        self.host.run("cat > /root/old.spec; rpmbuild --quiet -bb --define '_rpmdir /rpms' --define '_build_name_fmt old.rpm' /root/old.spec", spec + files)
        self.dnf("install ./old.rpm")
        self.host.run("systemctl daemon-reload; systemctl start crm")

        result = self.host.attempt("dnf -y --releasever=1 install /rpms/crm.rpm")
        self.assertRegex(result.output, TOO_OLD)
        self.assertEqual(self.host.run("rpm -q --qf '%{VERSION} ' crm; crm --version"), "0.4.0 crm 0.4.0")

        self.host.run("systemctl stop crm")
        self.dnf("install ./crm.rpm")
        self.assert_commands_are_ours()
