"""Each name in the replaced Debian packages works, or is in the migration guide's table of what to change."""

import os
import re
from pathlib import PurePath

from lab import REPOSITORY, Host, LabTest

PACKAGES = ("corosync", "pacemaker", "pacemaker-cli-utils")
UNITS = ("corosync", "pacemaker")
# The names at the beginning of a line of help, as in '  -Q, --query' or '  -k / --key-file=FILE'.
OPTIONS = re.compile(r"^[ \t]{1,8}(-\w|--\w[\w-]+)\b(?:(?:, | / )(--\w[\w-]+))?", re.MULTILINE)
# The help of corosync-cmapctl has a synopsis for each.
SYNOPSIS = re.compile(r"^ +corosync-cmapctl (?:\[-b\] )?(-\w)", re.MULTILINE)
UNKNOWN = "--no-such-option"


def names_to_change() -> set[str]:
    guide = (REPOSITORY / "docs/guide/from-pacemaker.md").read_text()
    section = guide.split("## Automation and monitoring\n")[1].split("\n## ")[0]
    cells = [line.split("|")[1] for line in section.splitlines() if line.startswith("|")]
    return set(re.findall("`([^`]+)`", " ".join(cells)))


def is_listed(path: str) -> bool:
    return any(PurePath(path).match(name) for name in names_to_change())


def options_of(host: Host, program: str) -> set[str]:
    """The options in its help, except those that select a part of the help."""
    requests = ["-h"] if "corosync" in program else ["--help", "--help-all"]
    text = host.attempt("; ".join(f"{program} {request}" for request in requests)).output
    names = {name for pair in OPTIONS.findall(text) for name in pair if name and not name.startswith("--help")}
    return names | set(SYNOPSIS.findall(text))


class Inventory(LabTest):
    # The table describes the packages of Debian 12.
    __test__ = os.environ.get("HOSTS_RELEASE") != "13"
    host_count = 1

    files: list[str]
    programs: list[str]
    processes: list[str]
    options: dict[str, set[str]]
    version: str

    @classmethod
    def prepare(cls) -> None:
        host = cls.hosts[0]
        host.install_stopped(*PACKAGES)
        files = host.run(f"find $(dpkg -L {' '.join(PACKAGES)} | grep ^/) -maxdepth 0 -xtype f").split()
        cls.files = [file for file in files if not file.startswith("/usr/share/")]
        cls.programs = host.run(f"find {' '.join(cls.files)} -executable").split()
        cls.options = {file: options_of(host, file) for file in cls.files if "bin/" in file and not is_listed(file)}
        cls.options |= {file: options_of(host, file) for file in ("/usr/sbin/corosync", "/usr/sbin/pacemakerd")}
        cls.version = host.run("corosync -v").splitlines()[0]

        host.run("systemctl start pacemaker")
        host.wait_for("pgrep -x pacemaker-contr")
        cls.processes = host.run("ps -eo unit=,comm= | awk '/^(corosync|pacemaker).service/ { print $2 }'").split()
        # A clean stop would wait for the election.
        host.run("systemctl stop --no-block pacemaker; systemctl kill -s KILL pacemaker || true; systemctl stop corosync")
        host.run("rm -f /var/lib/pacemaker/cib/*")

        host.install()
        host.run("crm cluster init name=web")

    def test_files(self) -> None:
        host = self.hosts[0]
        missing = host.run(f"for file in {' '.join(self.files)}; do [ -e $file ] || echo $file; done").split()
        missing += host.run(f"for file in {' '.join(self.programs)}; do [ -x $file ] || echo $file; done").split()
        agents = {f"/usr/lib/ocf/resource.d/pacemaker/{name}" for name in host.run("crm ra list ocf pacemaker").split()}
        self.assertEqual([file for file in missing if file not in agents and not is_listed(file)], [])

    def test_options(self) -> None:
        """A command stops at the first option that it does not know, so nothing is carried out."""
        lines = [f"{PurePath(program).name} {option}" for program, options in self.options.items() for option in sorted(options)]
        self.assertGreater(len(lines), 600)

        probe = f'output=$($line 1 {UNKNOWN} 2>&1 < /dev/null) || [[ $output = *{UNKNOWN}* ]] || echo "$line: ${{output//$\'\\n\'/ }}"'
        refusals = self.hosts[0].run(f"while read -r line; do {probe}; done", "\n".join(lines) + "\n").splitlines()
        self.assertEqual([refusal for refusal in refusals if not is_listed(refusal.split(":")[0])], [])

    def test_processes(self) -> None:
        self.assertIn("corosync", self.processes)
        self.assertEqual([name for name in self.processes if not is_listed(name)], [])
        self.assertEqual(self.hosts[0].run("pgrep -cx crmd"), "1")

    def test_purging_the_old_packages_keeps_the_configuration(self) -> None:
        host = self.hosts[0]
        read = "cat /etc/crm/cluster.conf /etc/corosync/corosync.conf"
        before = host.run(read)
        self.assertIn("Purging configuration files for corosync", host.run(f"apt-get -qy purge {' '.join(PACKAGES)}"))
        self.assertEqual(host.run(read), before)

    def test_the_last_change_is_in_local_time(self) -> None:
        host = self.hosts[0]
        host.run("crm cluster wait_for_startup 60; crm configure property batch-limit=7")
        shown = r"$(crm_mon -1 | sed -n 's/.*Last change: *\(.*\) by .*/\1/p')"

        moments = {host.run(f'export TZ={zone}; date +%s -d "{shown}"') for zone in ("UTC0", "JST-9")}
        self.assertEqual(len(moments), 1)

    def test_unit_verbs(self) -> None:
        host = self.hosts[0]
        for unit in UNITS:
            for verb, state in ("stop", "inactive"), ("start", "active"), ("disable", "disabled"), ("enable", "enabled"):
                states = host.run(f"systemctl {verb} {unit}; systemctl show --value -p ActiveState,UnitFileState crm")
                self.assertIn(state, states.split())

            invocation = "systemctl show -p InvocationID crm"
            self.assertNotEqual(host.run(invocation), host.run(f"systemctl restart {unit}; {invocation}"))
            self.assertTrue(host.is_active(unit))
            # The originals have no reload either.
            self.assertFalse(host.succeeds(f"systemctl reload {unit}"))

    def test_corosync_checks_a_file_and_is_no_daemon(self) -> None:
        host = self.hosts[0]
        self.assertEqual(host.run("corosync -v").splitlines()[0], self.version)

        host.run("corosync -t; cp /etc/crm/cluster.conf /root/new; corosync -t -c /root/new; echo 'totem {' >> /root/new")
        for file in "/root/new", "/root/missing":
            result = host.attempt(f"corosync -t -c {file}")
            self.assertEqual(result.status, 8)
            self.assertIn(file, result.output)

        result = host.attempt("corosync -f")
        self.assertEqual(result.status, 1)
        self.assertIn("crm cluster start", result.output)
