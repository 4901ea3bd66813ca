"""Runs the same scripts on a cluster of a release and on one of this build, and compares what they do."""

import json
import re
import unittest
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree

from lab import CURRENT, OLD, VIP, Crm, Lab
from lab.guide import parse

BASE = f"""primitive power stonith:fence_hosts params pcmk_host_list=node1,node2
primitive vip IPaddr2 params ip={VIP} op monitor interval=60s
primitive app Dummy params fake=one op monitor interval=60s
primitive spare Dummy
group web vip app
location home web 50: node1
rsc_defaults resource-stickiness=10
"""
OPTIONS = ["", "--json", "-F -w"]
# The pages whose commands need nothing but a running cluster, and the commands that would take it apart or depend on the clock.
PAGES = ["assess", "automation", "changes", "layouts", "monitoring", "nodes", "undo"]
UNFIT = r"cluster (init|join|remove|st|restart|roll|rotate|address)|node (rename|fence)|timeout |until |&$|--listen|--watch|REVISION|\b(PT)?\d+[hHmM]$"
API = """api() { curl -sk -H "Authorization: Bearer $(cat /root/token)" -H 'Content-Type: application/json' https://localhost:7630/api/v1/$1 ${2:+-d "$2"}; }"""
RESET = "cibadmin -Q -o configuration | cmp -s /root/base.xml || { cibadmin --replace -o configuration -x /root/base.xml; crm -w resource cleanup; }"
SEPARATOR = "\n=== the CIB before and after\n"


def lines(name):
    return [line for line in (Path(__file__).parent / "released" / name).read_text().splitlines() if line and not line.startswith("#")]


def corpus(old):
    """Returns lists of commands. The guides and examples are those of the old package."""
    scripts = [[line.replace(" @", f" {option}".rstrip())] for line in lines("corpus") for option in (OPTIONS if "@" in line else [""])]
    for page in PAGES:
        commands = parse(old.attempt(f"cat /usr/share/doc/crm/docs/guide/{page}.md").stdout, {})
        texts = [it.text for it in commands if not re.search(UNFIT, it.text)]
        scripts += [texts, [re.sub(r"^crm ", "crm --json ", text) for text in texts]]
    for example in old.run("ls /usr/share/doc/crm/docs/examples/*.crm").split():
        scripts.append([f"crm cib new e force && crm -F -c e configure load replace - <<'END' && crm -c e configure show xml\n{old.run(f'cat {example}')}\nEND"])
    return scripts


def fields(value, path=""):
    """Lists the path of each object with the names of its fields. Only objects that both releases print are compared."""
    if isinstance(value, dict):
        for name, inner in value.items():
            yield path, name
            yield from fields(inner, f"{path}.{name}")
    elif isinstance(value, list):
        for inner in value:
            yield from fields(inner, f"{path}[]")


def meaning(element, path=""):
    """Lists what a configuration says, without generated IDs, times and the release."""
    is_generated = element.tag in ("nvpair", "op", "recipient") or element.tag.endswith("_attributes")
    own = {name: value for name, value in sorted(element.items()) if name != "end" and not (name == "id" and is_generated)}
    if element.tag == "group":
        own["members"] = [member.get("id") for member in element.iter("primitive")]
    if own.get("name") not in ("dc-version", "last-lrm-refresh"):
        yield (path := f"{path}/{element.tag}{own or ''}")
        for child in element:
            yield from meaning(child, path)


def instances(cib):
    """Maps each running instance to its resource and its node. The key of a start identifies it, even after a rename."""
    running = {}
    for node in cib.iter("node_state"):
        for history in node.iter("lrm_resource"):
            for last in (op for op in history if op.get("id").endswith("_last_0") and op.get("rc-code") == "0"):
                if last.get("operation") == "start":
                    running[last.get("transition-key")] = history.get("id").partition(":")[0], node.get("uname")
    return running


@dataclass
class Work:
    """The resources that a command has started and stopped, once for each instance."""

    started: Counter
    stopped: Counter
    commits: int
    placement: set

    @classmethod
    def between(cls, before, after):
        old, new = instances(before), instances(after)
        started = Counter(name for key, (name, _) in new.items() if key not in old)
        stopped = Counter(name for key, (name, _) in old.items() if key not in new)
        return cls(started, stopped, int(after.get("epoch")) - int(before.get("epoch")), set(old.values()))

    def summary(self, with_restarts):
        started = self.started if with_restarts else self.started - self.stopped
        stopped = self.stopped if with_restarts else self.stopped - self.started
        return f"started {sorted(started.elements())} and stopped {sorted(stopped.elements())}"


@dataclass
class Outcome:
    status: int
    output: str
    effect: set
    fields: set
    work: Work

    def began_like(self, old):
        """Resources without a preference stay where the timing of earlier commands has left them."""
        return self.work.placement == old.work.placement

    def breaks(self, old, is_awaited):
        if self.status:
            return f"exits with {self.status}: {self.output}"
        if self.effect != old.effect:
            return f"has another effect: lost {old.effect - self.effect}, new {self.effect - old.effect}"
        # If a command reverts its own commit without waiting, a restart depends on the timing.
        with_restarts = is_awaited or old.work.commits <= 1
        if self.began_like(old) and self.work.summary(with_restarts) != old.work.summary(with_restarts):
            return f"has {self.work.summary(with_restarts)}, but the release has {old.work.summary(with_restarts)}"
        objects = {"", *(path for path, _ in self.fields)}
        lost = sorted(f"{path}.{name}" for path, name in old.fields - self.fields if path in objects)
        return f"lacks the fields {lost}" if lost else None


def run(host, command, reset):
    before = f"{{ {RESET if reset else ':'}; }} > /dev/null 2>&1; cibadmin -Q > /root/before.xml"
    after = f"crm cluster wait 60 > /dev/null; printf '{SEPARATOR}<pair>'; cat /root/before.xml; cibadmin -Q; echo '</pair>'"
    result = host.attempt(f"set +e; cd /root; {API}\n{before}\n(\n{command}\n)\nstatus=$?; {after}; exit $status")
    printed, _, documents = result.stdout.rpartition(SEPARATOR)
    earlier, later = ElementTree.fromstring(documents)
    names = set()
    for line in printed.splitlines():
        with suppress(ValueError):
            names |= set(fields(json.loads(line)))
    shadow = re.search(r"(?s)<configuration>.*</configuration>", printed) if "crm -c e" in command else None
    configuration = ElementTree.fromstring(shadow[0]) if shadow else later.find("configuration")
    return Outcome(result.status, printed + result.stderr, set(meaning(configuration)), names, Work.between(earlier, later))


def prepare(lab, package):
    lab.install(package)
    Crm(lab).start()
    host = lab.hosts[0]
    host.run("cd /root; cat > base.crm; crm -w configure load update base.crm; cibadmin -Q -o configuration > base.xml", BASE)
    host.run("systemctl start crm-web; crm web token create scripts --user root > /root/token")
    return host


class ReleasedScripts(unittest.TestCase):
    maxDiff = None

    def test_what_succeeded_does_the_same(self):
        OLD.path()
        broken, compared = {}, 0
        with_work = 0
        with Lab(2) as old_lab, Lab(2) as new_lab, ThreadPoolExecutor() as pool:
            hosts = list(pool.map(prepare, [old_lab, new_lab], [OLD, CURRENT]))
            release = hosts[0].run("crm --version").split()[1]
            for script in corpus(hosts[0]):
                for number, command in enumerate(script):
                    old, new = pool.map(run, hosts, [command] * 2, [number == 0] * 2)
                    compared += old.status == 0
                    with_work += old.status == 0 and new.began_like(old)
                    if old.status == 0 and (reason := new.breaks(old, command.startswith(("crm -w ", "crm -F -w ")))):
                        broken[command] = reason
                    if old.effect != new.effect:
                        break
        print(f"{compared} commands have succeeded with release {release}, {with_work} from the same placement")
        self.assertGreater(compared, 200)
        self.assertGreater(with_work, 50)

        corrected = [line.replace("\\n", "\n") for line in lines("corrected")]
        self.assertEqual({command: reason for command, reason in broken.items() if command not in corrected}, {})
        self.assertEqual(sorted(broken), sorted(corrected), "a listed correction makes no difference")
