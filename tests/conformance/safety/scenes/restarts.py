"""A daemon restarts under running services, or must not end at all."""
from stage import DEVICE, SHARED, Cluster, Failed, scene, serve


@scene()
def restart_keeps_transient_attribute(c: Cluster) -> None:
    c.form(3)
    for node in c.nodes:
        c.given_done(node, 'attrd_updater -n pingd -U 1')
    serve(c, DEVICE, 'location needs-gateway db rule -inf: not_defined pingd or pingd lte 0')
    c.keep_running('db', 'only the daemon was restarted')
    c.given_done('n1', 'crm cluster restart')
    c.expect_online(*c.nodes)
    c.watch(8)


@scene()
def restart_keeps_standby_until_reboot(c: Cluster) -> None:
    c.form(3)
    serve(c, DEVICE, 'location db-next db 50: n2')
    c.given_done('n2', 'crm node standby n1 reboot')
    c.given_running('db', 'n2')
    c.keep_running('db', 'n1 is in standby until it reboots, and only its daemon was restarted')
    c.given_done('n1', 'crm cluster restart')
    c.expect_online(*c.nodes)
    c.watch(8)


@scene()
def restart_with_full_disk(c: Cluster) -> None:
    """The restart may be refused. Either way db keeps running, and n1 is a member afterwards."""
    c.disk_megabytes = 4
    c.form(3)
    serve(c, DEVICE)
    c.keep_running('db', 'only the disk is full')
    for node in ('n1', 'n2'):
        # ext4 releases some reserved blocks when it writes the data out.
        c.run(node, 'cd /var/lib/crm && for size in 64k 1k; do dd if=/dev/zero of=filler-$size bs=$size; sync -f .; done; df .')
        for number in range(2):     # large commits use up the room that the log has reserved
            c.launch('n3', f'crm_attribute -t crm_config -n large-{node}-{number} -v $(printf %060000d 0)')
            c.watch(2)
    restart = c.launch('n1', 'crm cluster restart')
    c.watch(25)
    c.finish(restart, limit=120)
    c.expect_online('n3', 'n1')


@scene()
def long_chain_of_colocations(c: Cluster) -> None:
    """The commit may be refused. The new resources are neither probed nor started, which keeps the load low."""
    c.form(3)
    serve(c, DEVICE, 'property enable-startup-probes=false', 'rsc_defaults target-role=Stopped', options='meta target-role=Started')
    resources = ''.join(f'<primitive id="r{i}" class="ocf" provider="referee" type="Recorded"/>' for i in range(2000))
    chain = ''.join(f'<rsc_colocation id="c{i}" rsc="r{i}" with-rsc="r{i + 1}" score="INFINITY"/>' for i in range(1999))
    (c.shared / 'chain.xml').write_text(f'<configuration><resources>{resources}</resources>'
                                        f'<constraints>{chain}</constraints></configuration>')
    daemons = {node: c.daemons(node) for node in c.nodes}
    c.keep_running('db', 'nothing has failed')
    c.keep_powered(*c.nodes)
    c.run('n2', f'cibadmin --modify --allow-create -o configuration -x {SHARED}/chain.xml')
    for _ in range(40):
        for node in c.powered:
            if not set(daemons[node]) <= set(c.daemons(node)):
                raise Failed(f'the daemon of {node} died after the commit')
        c.watch(0.5)
    c.expect_online(*c.nodes)
