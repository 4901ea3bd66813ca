"""A cluster that is managed from files: removals, renames, guards, secrets and date rules."""

import re

from lab import VIP, Inbox, LabTest, wait_until

POWER = "primitive power stonith:fence_hosts params pcmk_host_list=node1,node2 pcmk_delay_max=2s\nrsc_defaults resource-stickiness=100\n"
# It needs its file system until it has stopped, and that takes longer than the default timeout.
STORE = """[Service]
ExecStart=/bin/sleep infinity
WorkingDirectory=/srv/data
ExecStop=/bin/sh -c 'touch /run/stopping; sleep $$(cat delay); echo clean >> /srv/data/journal'
"""
DB = """primitive fs ocf:crm:Filesystem params device=/storage/vol directory=/srv/data fstype=none options=bind op monitor interval=2s timeout=60s
primitive store systemd:store op monitor interval=2s timeout=100s op start timeout=100s op stop timeout=100s
primitive app ocf:heartbeat:Dummy op monitor interval=2s timeout=60s
group db fs store app
location home db 1000: node2
"""
WEB = f"""primitive vip IPaddr2 params ip={VIP} op monitor interval=10s timeout=60s
primitive nginx systemd:nginx op monitor interval=10s timeout=100s op start timeout=100s op stop timeout=100s
group web vip nginx
"""


class FilesTest(LabTest):
    def setUp(self):
        self.one, self.two = self.hosts
        self.addCleanup(self.one.run, "crm maintenance off; crm apply --prune --wait -; crm -w resource cleanup", POWER)

    def apply(self, text, options="--prune --wait", status=0):
        result = self.one.attempt(f"crm apply {options} -", POWER + text)
        self.assertEqual(result.status, status, result.output)
        return result.output


class Changes(FilesTest):
    def start_db(self, delay):
        for host in self.hosts:
            host.write("/etc/systemd/system/store.service", STORE)
            host.run(f"mkdir -p /storage/vol /srv/data; echo {delay} > /storage/vol/delay; rm -f /storage/vol/journal /run/stopping")
        self.apply(DB)

    def test_a_removed_service_keeps_its_timeout_and_order(self):
        routes = [("apply --prune -", 22), ("configure load replace -", 1), ("configure undo", 1), ("configure delete --force fs store app", 1)]
        for route, delay in routes:
            self.start_db(delay)
            self.one.run(f"crm -w {route}", POWER)
            self.assertEqual(self.two.run("cat /storage/vol/journal; findmnt /srv/data || true"), "clean", route)
        self.assertNotIn("STILL DOWN", self.one.attempt("crm incident").output)
        self.assert_nobody_fenced()

    def test_the_members_of_a_stopped_group_do_not_start_without_it(self):
        for change in ("delete web", "modgroup web remove nginx"):
            self.apply(WEB)
            self.one.run(f"crm -w resource start vip nginx; crm -w resource stop web; crm -w configure {change}")
            for host in self.hosts:
                host.run("! systemctl is-active nginx")

    def test_a_batch_with_a_missing_member_commits_nothing(self):
        result = self.one.attempt("crm configure", "primitive front Dummy\ngroup site front backend\n")

        self.assertEqual(result.status, 1, result.output)
        self.assertNotIn("front", self.one.run("crm configure show"))

    def test_the_text_of_a_conflicting_edit_is_kept(self):
        self.apply("primitive job ocf:heartbeat:Dummy params fake=old")
        editor = '#!/bin/sh\nsed -i s/old/mine/ "$1"\ncrm resource param job set fake theirs < /dev/null\n'
        self.one.write("/root/editor", editor, "755")

        output = self.one.attempt("yes | EDITOR=/root/editor script -qec 'crm configure edit job' /dev/null").output

        kept = re.search(r"kept in (/\S+\.crm)", output)
        self.assertTrue(kept, output)
        self.assertIn("fake=mine", self.one.run(f"cat {kept[1]}"))

    def test_a_rename_restarts_nothing_and_keeps_holds(self):
        self.start_db(0)
        self.one.run("crm -w resource ban db node1")
        incidents = self.one.attempt("crm incident").stdout
        renamed = DB.replace(" fs ", " db-fs ").replace(" store ", " server ").replace(" db ", " shop ")
        self.assertIn("'crm configure rename db shop'", self.apply(renamed, "", 1))
        self.assertIn("cli-ban-shop-on-node1", self.apply(renamed, "--prune --wait --no-disruption"))
        self.assertEqual(self.one.attempt("crm incident").stdout.count("\n"), incidents.count("\n"))
        self.assertIn("renaming app restarts it", self.one.run("crm -w configure rename app job 2>&1"))
        self.one.run("crm -w resource refresh; crm -w resource clear shop; crm cluster health")
        self.assertEqual(self.one.run("crm_resource --list-raw").split(), ["power", "db-fs", "server", "job"])
        self.assertFalse(self.two.succeeds("test -e /run/stopping"))
        self.one.run("crm -w resource move shop node1; findmnt /srv/data")
        self.assertEqual(self.two.run("findmnt /srv/data || find /run -name 'Dummy-*'"), "")

    def test_a_rename_in_a_shadow_copy_keeps_the_service_and_its_secret(self):
        self.start_db(0)
        self.one.run("crm -w resource secret app set fake hidden")
        self.one.run("crm cib new renaming; crm -c renaming configure", "rename store my--server\nrename app job\ncommit\n")
        self.one.run("crm -w cib commit renaming; crm cib delete renaming; crm cluster health")
        self.assertFalse(self.two.succeeds("test -e /run/stopping"))
        self.two.wait_for("grep -x hidden /var/lib/crm/secrets/job/fake && ! test -e /var/lib/crm/secrets/app/fake")

    def test_a_released_unit_gets_its_own_settings_back(self):
        self.start_db(0)
        self.one.run("crm maintenance on; crm configure delete store; crm resource cleanup store; crm -w maintenance off")
        self.two.wait_for("! test -e /run/systemd/system/store.service.d/zz-crm.conf")
        self.two.run("systemctl is-active store; systemctl stop store")

    def test_a_file_leaves_nothing_behind(self):
        self.start_db(0)
        self.assertIn("app would keep running outside db", self.apply("group db fs store", "", 1))
        self.assertIn("www would manage the same thing as store", self.apply("primitive www systemd:store", "", 1))
        self.one.run("crm -w resource stop app")
        output = self.apply(DB.replace("Dummy", "Dummy meta target-role=Started"), "")
        self.assertTrue("'crm resource start app'" in output and "matches the files" not in output, output)

    def test_guards(self):
        for host in self.hosts:
            host.write("/etc/nginx/sites-enabled/default", f"server {{ listen {VIP}:80; return 200; }}")
        self.apply(WEB)
        wrong = WEB.replace(VIP, "192.0.2.101")
        output = self.apply(wrong, "--rollback-on-failure", 1)
        self.assertTrue("runs again" in output and "in force" not in output, output)
        self.one.run(f"curl -sf --noproxy '*' http://{VIP}; crm cluster health; crm maintenance on")
        for guard in "--no-disruption", "--rollback-on-failure":
            self.assertIn("when the maintenance ends", self.apply(wrong, guard, 1))
        self.one.run("crm maintenance off")
        self.apply(wrong, status=1)
        for harmless in "", "property batch-limit=9":
            self.assertIn("nginx does not run", self.apply(wrong + harmless, "--rollback-on-failure", 1))

    def test_the_scripts_of_release_0_2(self):
        for host in self.hosts:
            host.write("/etc/systemd/system/once.service", "[Service]\nType=oneshot\nExecStart=/bin/true\n")
            host.run("cp /usr/sbin/fence_hosts /usr/sbin/my_fence")
        self.apply("primitive once systemd:once\nprimitive c Dummy\ngroup g once c\nprimitive own stonith:my_fence params pcmk_host_list=node1,node2")
        self.one.run("crm cluster fence-test | grep own; crm node standby node2 --wait; crm_mon -1 | grep 'node2: standby'; crm node online --all -y")
        self.one.run("crm configure property default-action-timeout=77s; crm configure show op-options | grep timeout=77s")
        self.one.run("crm configure primitive d Dummy op monitor interval=10s timeout=90s; crm_resource --cleanup --expired")
        self.assertEqual(self.one.run("crm_attribute -n x -v 1; crm_attribute -q -n x -v 2 -G"), "1")
        self.assertEqual(self.one.attempt("crm -w", "resource stop c\nresource meta c show nosuch\nresource start c\n").status, 1)
        self.assertEqual(self.one.run("crm resource meta c show target-role"), "Started")
        self.one.run("crm cib new s; crm -c s resource param c set fake 2; crm resource stop c; crm cib commit s")
        self.assertEqual(self.one.run("crm resource meta c show target-role; crm resource param c show fake").split(), ["Stopped", "2"])

    def test_z_a_wait_fails_if_a_stop_gets_a_node_fenced(self):
        self.start_db(60)
        self.one.run("crm -F -w configure set store.stop.timeout 2s")
        self.assertIn("node2 was fenced", self.apply("", status=1))


LOUD = """#!/bin/sh
case $1 in
meta-data) echo '<resource-agent name="loud"><parameters/><actions/></resource-agent>' ;;
start) echo "ocf-exit-reason:no login with $OCF_RESKEY_pin $OCF_RESKEY_db_pass $OCF_RESKEY_options $OCF_RESKEY_stored" >&2; exit 1 ;;
monitor) exit 7 ;;
esac
"""
PLANTED = """primitive loud ocf:test:loud params pin=${env:PIN} db_pass=PLANTED1 options="user=www,password=PLANTED2" stored=lrm:// \\
    token=PLANTED3 api-token=PLANTED4 community=PLANTED5 url="pg://u:PLANTED6@h/db" meta target-role=Stopped
alert chat /bin/true attributes hook="https://chat.example/${env:PIN}" to ${file:/root/recipient} to "https://pager:PLANTED7@pager.example/v1"
"""
COMMANDS = [
    "status", "status full", "configure show", "configure show xml", "configure history", "configure history $revision", "configure graph",
    "configure undo $revision --dry-run", "configure rollback $((revision - 1)) --dry-run", "apply --export", "why loud", "lint", "verify",
    "assess", "metrics", "cluster health", "cluster notify list", "incident", "incident last", "history log", "history events",
    "history resource loud", "history transition", "resource operations loud", "resource status",
]
ROUTES = [
    "overview", "summary", "resources", "resources/loud", "nodes/node1", "configuration", "configuration/resources", "configuration/alerts",
    "revisions", "revisions/$revision", "events", "incidents", "availability",
]


class Secrets(FilesTest):
    def test_planted_values_appear_nowhere(self):
        for host in self.hosts:
            host.run("mkdir -p /usr/lib/ocf/resource.d/test; echo PLANTED8 > /root/recipient")
            host.write("/usr/lib/ocf/resource.d/test/loud", LOUD, "755")
        inbox = Inbox(self.lab)
        inbox.subscribe(self.hosts)

        seen = {"apply": self.one.run("PIN=PLANTED9 crm -F apply - 2>&1", PLANTED)}
        revision = self.one.run("cibadmin -Q | grep -oP '<cib .* epoch=\"\\K[0-9]+'")
        seen["start"] = self.one.attempt("crm resource secret loud set stored PLANTED0; crm -w resource cleanup loud; crm -w resource start loud").output
        wait_until("the failure is reported", lambda: any("loud" in message.body for message in inbox.messages))
        seen["notifications"] = "\n".join(map(repr, inbox.messages))
        self.assertNotIn("no login", seen["notifications"])
        self.assertIn("no login with ****** ****** user=www,password=****** ******", self.one.run("crm_mon -1"))
        self.one.run("crm -F resource param loud set pin PLANTEDa")
        for command in COMMANDS:
            seen[command] = self.one.attempt(f"revision={revision}; crm {command} || true; crm --json {command}").output
        token = self.one.run("systemctl start crm-web; crm web token create reader --user root --read-only")
        for route in ROUTES:
            seen[route] = self.one.run(f"revision={revision}; curl -fsSk -H 'Authorization: Bearer {token}' https://localhost:7630/api/v1/{route}")
        seen["report"] = self.one.run("cd /root; crm report all >&2; tar -xOf all.tar.gz")
        seen |= {f"journal of {host}": host.journal() for host in self.hosts}
        seen["prune"] = self.apply("", "--prune --dry-run", 3)
        self.assertEqual({place: line[:400] for place, text in seen.items() for line in text.splitlines() if "PLANTED" in line}, {})

        # No way of editing loses a declaration or a value.
        self.one.run("cd /root; crm configure show loud chat > shown; crm -F configure load update shown")
        self.one.run("cd /root; crm configure save saved; crm -F configure load replace saved; crm apply --export > exported")
        exported = self.one.run("cat /root/exported")
        for reference in "https://chat.example/${env:PIN}", "${file:/root/recipient}", "user=www,password=${env:LOUD_OPTIONS}":
            self.assertIn(reference, exported)
        self.assertIn("db_pass keeps its value", self.one.run("PIN=new crm -F configure load update /root/exported 2>&1"))
        self.assertEqual(self.one.run("crm_resource -r loud -g pin; crm_resource -r loud -g db_pass").split(), ["new", "PLANTED1"])

    def test_a_secret_survives_a_full_disk_and_a_rename(self):
        self.two.run("mkdir -p /var/lib/crm/secrets; mount -t tmpfs -o size=16k,mode=700 none /var/lib/crm/secrets")
        self.apply("primitive d ocf:crm:Dummy params envfile=/run/d.env op monitor interval=10s\nlocation home d 500: node1")
        self.one.run("crm resource secret d set passwd first")
        self.two.attempt("cat /dev/zero > /var/lib/crm/secrets/.fill")
        self.one.run("crm resource secret d set passwd second; crm -w resource move d node2")
        self.one.wait_for("crm status | grep 'node2 cannot store the secret passwd of d'")
        self.assertFalse(self.two.succeeds("crm resource secret d sync passwd"))
        self.two.run("grep RESKEY_passwd=second /run/d.env; mount -o remount,size=1m /var/lib/crm/secrets")
        self.two.wait_for("grep -x second /var/lib/crm/secrets/d/passwd")
        self.one.run("crm -w configure rename d e; crm -w resource move e node1; grep RESKEY_passwd=second /run/d.env")


class Zones(LabTest):
    @classmethod
    def prepare(cls):
        cls.lab.install()
        cls.hosts[1].run("echo 'Zone here 6 - EAST' | zic -b fat -d /tmp -; cp --remove-destination /tmp/here /etc/localtime")
        cls.cluster.start()

    def test_previews_agree_with_the_coordinator(self):
        first = self.hosts[0]
        first.run("crm configure property stonith-enabled=false; crm -w configure primitive app Dummy")
        rule = 'location closed app rule -inf: date gt "{}"\n'.format(first.run("date -u -d '+3 hours' '+%F %T'").strip())
        previews = [host.run("crm configure", rule + "commit --dry-run\nrefresh\n") for host in self.hosts]
        first.run("crm configure; crm cluster wait 20", rule)
        has_stopped = "node" not in first.run("crm resource locate app || true")
        self.assertEqual(["stop  app" in preview for preview in previews], [has_stopped] * 2, previews)


class Time(LabTest):
    host_count = 1

    @classmethod
    def prepare(cls):
        cls.lab.install()
        cls.cluster.start()

    def test_date_rules_follow_a_change_of_the_offset(self):
        host = self.hosts[0]
        rule = "location closed app rule -inf: date gt \"$(date -u -d '+3 hours' '+%F %T')\""
        host.run(f"crm configure property stonith-enabled=false; crm configure primitive app Dummy; crm -w configure {rule}")
        host.run("printf 'Zone here 0 - WIN %s\\n 6 - SUM\\n' \"$(date -u -d '+20 sec' '+%Y %b %d %Tu')\" | zic -b fat -d /tmp -")
        host.run("crm resource locate app | grep node1; cp --remove-destination /tmp/here /etc/localtime; crm cluster restart")
        host.wait_for("[ $(date +%Z) = SUM ] && ! find /run -name 'Dummy-app*' | grep . && crm cluster wait 5")
        self.assertNotRegex(host.run("crm_rule -c -r closed-rule; crm_simulate -LR; crm status"), r"Start +app|will start")
        self.assertRegex(host.run("TZ=UTC crm configure", "delete closed\ncommit --dry-run\nrefresh\n"), r"would cause:\s+start +app")
