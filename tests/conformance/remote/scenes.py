"""The scenes. Each has new hosts to itself; its results are compared with those on Pacemaker."""
import os
import signal
import time
import xml.etree.ElementTree as ET
from collections.abc import Callable, Mapping
from xml.sax.saxutils import quoteattr

from stage import KEY_BYTES, REMOTE, REMOTE_ADINSTALL, Call, Stage

Scene = Callable[[Stage], None]
Pairs = Mapping[str, str]
SCENES: dict[str, Scene] = {}


def scene(play: Scene) -> Scene:
    SCENES[play.__name__.replace('_', '-')] = play
    return play


# ---- configurations -------------------------------------------------------------------------------------------------

def pairs(tag: str, owner: str, values: Pairs | None) -> str:
    inner = ''.join(f'<nvpair id="{owner}-{tag}-{name}" name="{name}" value={quoteattr(value)}/>' for name, value in (values or {}).items())
    return f'<{tag} id="{owner}-{tag}">{inner}</{tag}>' if inner else ''


def op(owner: str, name: str, timeout: int, interval: int = 0, more: str = '') -> str:
    return f'<op id="{owner}-{name}-{interval}" name="{name}" timeout="{timeout}s" interval="{interval}s" {more}/>'


def primitive(name: str, agent: str, ops: str, params: Pairs | None = None, meta: Pairs | None = None) -> str:
    provider, kind = agent.split(':')
    return (f'<primitive id="{name}" class="ocf" provider="{provider}" type="{kind}">{pairs("instance_attributes", name, params)}'
            f'{pairs("meta_attributes", name, meta)}<operations>{ops}</operations></primitive>')


def service(name: str = 'web', params: Pairs | None = None, ops: str = '') -> str:
    return primitive(name, 'referee:Recorder', op(name, 'monitor', 60, 2) + ops, params)


def promotable_service() -> str:
    ops = op('db', 'monitor', 60, 2, 'role="Promoted"') + op('db', 'monitor', 60, 3, 'role="Unpromoted"')
    return primitive('db', 'referee:Recorder', ops, {'score': '100'})


def connection(params: Pairs | None = None, start: int = 10) -> str:
    ops = op(REMOTE, 'monitor', 12, 2) + op(REMOTE, 'start', start)
    return primitive(REMOTE, 'pacemaker:remote', ops, {'server': REMOTE_ADINSTALL, **(params or {})})


def guest() -> str:
    return primitive('vm', 'referee:Box', op('vm', 'monitor', 60, 60), meta={'remote-node': 'g1', 'remote-addr': '10.78.0.2'})


def prefer(resource: str, **scores: int | str) -> str:
    return ''.join(f'<rsc_location id="{resource}-{node}" rsc="{resource}" node="{node}" score="{score}"/>' for node, score in scores.items())


def configure(s: Stage, resources: str, constraints: str, properties: Pairs | None = None) -> None:
    """Put in the whole configuration in one change, with fencing. Resources are not sticky."""
    configuration = s.cib().find('configuration')
    nodes = ''.join(ET.tostring(found, 'unicode') for found in configuration or [] if found.tag == 'nodes')
    options = {'stonith-enabled': 'true', 'stonith-action': 'off', 'load-threshold': '0%', **(properties or {})}
    switch = pairs('instance_attributes', 'switch', {'pcmk_host_list': f'n1 n2 {REMOTE}'})
    s.admin('cibadmin --replace --scope configuration --xml-pipe', f'''<configuration>
        <crm_config>{pairs("cluster_property_set", "options", options)}</crm_config>{nodes}
        <resources><primitive id="switch" class="stonith" type="fence_referee">{switch}</primitive>{resources}</resources>
        <constraints>{prefer("switch", n2=100)}{constraints}</constraints>
        <op_defaults>{pairs("meta_attributes", "ops", {"timeout": "60s"})}</op_defaults></configuration>''')


USUAL = prefer(REMOTE, n1=100) + prefer('web', r1=100, n2=50)


def usual(s: Stage, resources: str = '', constraints: str = USUAL, properties: Pairs | None = None) -> None:
    """n1 holds the connection to r1, and web runs there; its second choice is n2."""
    configure(s, resources or connection() + service(), constraints, properties)
    s.await_call('far web monitor 0')
    s.rest()
    s.forget()


def usual_guest(s: Stage) -> None:
    """n1 runs the guest g1, and web runs in it and nowhere else."""
    configure(s, guest() + service(), prefer('vm', n1=100) + prefer('web', g1=100, n1='-INFINITY', n2='-INFINITY'))
    s.await_call('box-on-n1 web monitor 0')
    s.rest()


def set_role(s: Stage, resource: str, role: str) -> None:
    s.admin(f'crm_resource --resource {resource} --meta --set-parameter target-role --parameter-value {role}')


def still_monitored(s: Stage, host: str = 'far') -> None:
    """Monitors keep running, and the cluster gets their results: a failure now is repaired."""
    s.write(REMOTE, 'web.monitor.status', '7')
    s.await_call(f'{host} web start 0')
    s.rest()
    s.tell('then web fails')


def not_probes(call: Call) -> bool:
    return call.action != 'probe'


def environment(s: Stage, node: str, resource: str) -> dict[str, str]:
    """What an agent was given at its start."""
    return dict(line.split('=', 1) for line in s.must(node, f'cat /run/recorder/{resource}.env').splitlines() if '=' in line)


def node_state(s: Stage, node: str) -> str:
    state = s.cib().find(f'status/node_state[@uname="{node}"]')
    if state is None:
        return 'none'
    fenced = state.get('node_fenced', '0') != '0'
    return f'id={state.get("id")} remote_node={state.get("remote_node")} in_ccm={state.get("in_ccm")} fenced={fenced}'


def history(s: Stage, node: str, resource: str, operation: str) -> str:
    """Status, exit status and reason of an operation, as the CIB has them."""
    found = s.cib().find(f'status/node_state[@uname="{node}"]//lrm_rsc_op[@id="{resource}_{operation}"]')
    if found is None:
        return 'none'
    return ' '.join(f'{name}={found.get(name)}' for name in ('operation', 'op-status', 'rc-code'))


# ---- services on a remote node --------------------------------------------------------------------------------------

@scene
def start(s: Stage) -> None:
    """A remote node comes online, is probed, and starts a service with its parameters."""
    text = 'a "b" <c> & \'d\' é ' + 'x' * 40000        # more than two TLS records
    configure(s, connection() + service(params={'text': text}), prefer(REMOTE, n1=100) + prefer('web', r1=100, n1='-INFINITY', n2='-INFINITY'))
    s.await_call('far web monitor 0', 2)
    s.rest()
    s.say('first call on the remote host', next(call for call in s.news() if call.host == 'far'))
    s.tell('calls')
    s.tell_state(REMOTE, REMOTE, 'web')
    s.say('type', [node.get('type') for node in s.status().iterfind(f'nodes/node[@name="{REMOTE}"]')])
    s.say('node_state', node_state(s, REMOTE))
    s.say('history of web on r1', history(s, REMOTE, 'web', 'last_0'))
    s.say('history of r1 on n1', history(s, 'n1', REMOTE, 'last_0'))
    given = environment(s, REMOTE, 'web')
    s.say('the long parameter arrived whole', given.get('OCF_RESKEY_text') == text)
    for name in ('on_node', 'on_node_uuid', 'timeout'):
        s.say(f'CRM_meta_{name}', given.get(f'OCF_RESKEY_CRM_meta_{name}'))


@scene
def probe(s: Stage) -> None:
    """What runs on the remote host already is found: it is left alone, or stopped if it is not wanted."""
    s.write(REMOTE, 'web', '0')
    s.write(REMOTE, 'stray', '0')
    only_there = prefer('web', n1='-INFINITY', n2='-INFINITY')
    nowhere = prefer('stray', r1='-INFINITY', n1='-INFINITY', n2='-INFINITY')
    configure(s, connection() + service() + service('stray'), prefer(REMOTE, n1=100) + only_there + nowhere)
    s.await_call('far web monitor 0')
    s.await_call('far stray stop 0')
    s.rest()
    s.say('calls for web', [str(call) for call in s.news() if call[:2] == ('far', 'web') and call.action != 'monitor'])
    s.tell('calls for stray', lambda call: call.resource == 'stray')
    s.tell_state(REMOTE, 'web', 'stray')


@scene
def monitor_fails(s: Stage) -> None:
    """A failed service is restarted in place; the failure is counted for the remote node, and can be cleaned up."""
    usual(s)
    s.write(REMOTE, 'web.monitor.status', '1')
    s.await_call('far web start 0')
    s.rest()
    s.tell('calls')
    s.say('fail count', s.attribute(REMOTE, 'fail-count-web#monitor_2000'))
    s.say('failures', [[f.get(name) for name in ('op_key', 'node', 'exitcode', 'exitreason')] for f in s.status().iterfind('failures/failure')])
    s.admin('crm_resource --cleanup --resource web')
    s.until('the fail count is gone', lambda: s.attribute(REMOTE, 'fail-count-web#monitor_2000') == 'none')
    s.rest()
    s.tell('after a cleanup', not_probes)
    s.say('failures', len(s.status().findall('failures/failure')))
    s.tell_state(REMOTE, 'web')


@scene
def start_hangs(s: Stage) -> None:
    """A start that takes too long on the remote host is ended there, and the service fails over."""
    s.write(REMOTE, 'web.start.hang')
    order = f'<rsc_order id="first" first="{REMOTE}" then="web"/>'
    configure(s, connection() + service(ops=op('web', 'start', 6)), USUAL + order)
    s.await_call('far web stop 0')
    s.await_places('web', 'Started on n2')
    s.rest()
    calls = [str(call) for call in s.news() if call.action in ('start', 'stop')]
    s.say('the last calls', calls[-3:])
    s.say('history of web on r1', history(s, REMOTE, 'web', 'last_failure_0'))
    s.say('fail count', s.attribute(REMOTE, 'fail-count-web#start_0'))
    s.tell_state(REMOTE, 'web')


@scene
def stop_fails(s: Stage) -> None:
    """A service that cannot be stopped gets the remote host fenced, and starts elsewhere only then."""
    usual(s)
    s.write(REMOTE, 'web.stop.status', '1')
    s.admin(f'crm_resource --ban --resource web --node {REMOTE}')
    s.await_call('n2 web start 0')
    s.tell('calls')
    s.say('the remote host is on', s.is_on(REMOTE))


@scene
def standby(s: Stage) -> None:
    """Standby moves the services away and keeps the connection."""
    usual(s)
    s.admin(f'crm_attribute --node {REMOTE} --name standby --update on --lifetime forever')
    s.await_call('n2 web start 0')
    s.rest()
    s.tell('standby')
    s.tell_state(REMOTE, REMOTE, 'web')
    s.say('in the section nodes', [(n.get('id'), n.get('type')) for n in s.cib().iterfind(f'configuration/nodes/node[@uname="{REMOTE}"]')])
    s.admin(f'crm_attribute --node {REMOTE} --name standby --delete --lifetime forever')
    s.await_call('far web start 0')
    s.rest()
    s.tell('online again')
    s.tell_state(REMOTE, REMOTE, 'web')


# ---- Pacemaker's commands on the remote host ------------------------------------------------------------------------

@scene
def attributes(s: Stage) -> None:
    """Node attributes are set and read from the remote host, and rules see them."""
    rule = ('<rsc_location id="sick" rsc="web"><rule id="sick-rule" score="-INFINITY">'
            '<expression id="sick-is" attribute="link" operation="eq" value="down"/></rule></rsc_location>')
    usual(s, constraints=USUAL + rule)
    s.tell_command(REMOTE, 'attrd_updater --name link --update down')
    s.await_call('n2 web start 0')
    s.rest()
    s.tell('calls')
    s.say('link in the CIB', s.attribute(REMOTE, 'link'))
    s.tell_command(REMOTE, f'attrd_updater --name link --query --node {REMOTE}')
    s.tell_command(REMOTE, f'crm_attribute --node {REMOTE} --name link --lifetime reboot --update up')
    s.await_call('far web start 0')
    s.rest()
    s.tell_command(REMOTE, f'crm_attribute --node {REMOTE} --name link --lifetime reboot --query --quiet')
    s.tell_command(REMOTE, f'crm_attribute --node {REMOTE} --name rack --lifetime forever --update 7')
    s.tell_command('n2', f'crm_attribute --node {REMOTE} --name rack --lifetime forever --query --quiet')
    s.tell_command(REMOTE, f'crm_attribute --node {REMOTE} --name link --lifetime reboot --delete')
    s.until('link is gone', lambda: s.attribute(REMOTE, 'link') == 'none')
    s.tell_command(REMOTE, f'crm_attribute --node {REMOTE} --name link --lifetime reboot --query --quiet')


@scene
def commands(s: Stage) -> None:
    """Commands on the remote host learn who they are, read the CIB and change it."""
    usual(s)
    for command in ('crm_node --name', 'crm_node --quorum', 'crm_node --list', 'crm_resource --resource web --locate',
                    'cibadmin --query --xpath //rsc_location[@id=\\"web-r1\\"]', 'cibadmin --query --xpath //nothing',
                    'crm_attribute --type crm_config --name stonith-action --query --quiet'):
        s.tell_command(REMOTE, command)
    shown = ET.fromstring(s.must(REMOTE, 'crm_mon -1 --output-as=xml'))
    s.say('online, to crm_mon on r1', sorted(node.get('name', '') for node in shown.iterfind('nodes/node[@online="true"]')))
    s.tell_command(REMOTE, 'crm_resource --resource web --meta --set-parameter target-role --parameter-value Stopped --quiet')
    s.await_call('far web stop 0')
    s.tell_command(REMOTE, 'cibadmin --delete --xpath //nvpair[@name=\\"target-role\\"]')
    s.await_call('far web start 0')
    s.tell('calls')


@scene
def promotable(s: Stage) -> None:
    """An agent on the remote host sets its own promotion score, is notified and promoted; later the role moves."""
    meta = pairs('meta_attributes', 'dbs', {'promotable': 'true', 'notify': 'true', 'clone-max': '2'})
    order = f'<rsc_order id="first" first="{REMOTE}" then="dbs"/>'
    configure(s, f'{connection()}<clone id="dbs">{meta}{promotable_service()}</clone>', prefer(REMOTE, n1=100) + prefer('dbs', n1='-INFINITY') + order)
    s.await_call('far db monitor 8')
    s.rest()
    s.forget()
    s.say('score', s.attribute(REMOTE, 'master-db'))
    s.tell_state(REMOTE, 'db')
    s.must(REMOTE, f'crm_attribute --node {REMOTE} --promotion=db --update 1')
    s.await_call('n2 db monitor 8')
    s.rest()
    s.say('calls on the remote host', [call.action for call in s.news() if call.host == 'far' and call.action != 'monitor'])
    s.tell('roles', lambda call: call.action in ('start', 'stop', 'promote', 'demote'))
    s.tell_state(REMOTE, 'db')


# ---- the connection -------------------------------------------------------------------------------------------------

@scene
def connection_stops(s: Stage) -> None:
    """A connection that is stopped takes the node offline cleanly; started again, the node is probed anew."""
    usual(s)
    s.admin(f'attrd_updater --node {REMOTE} --name mark --update 1')
    s.until('mark is set', lambda: s.attribute(REMOTE, 'mark') == '1')
    set_role(s, REMOTE, 'Stopped')
    s.await_call('n2 web start 0')
    s.await_places(REMOTE, 'Stopped')
    s.rest()
    s.tell('stopped')
    s.tell_state(REMOTE, REMOTE, 'web')
    s.say('node_state', node_state(s, REMOTE))
    s.say('transient attribute', s.attribute(REMOTE, 'mark'))
    s.say('crm_node --name on r1 fails', s.run(REMOTE, 'crm_node --name').returncode != 0)
    set_role(s, REMOTE, 'Started')
    s.await_call('far web start 0')
    s.rest()
    s.say('first call on the remote host', next(call for call in s.news() if call.host == 'far'))
    s.tell('started')
    s.tell_state(REMOTE, REMOTE, 'web')


@scene
def connection_moves(s: Stage) -> None:
    """The connection goes to another member; the service is not touched, and the node keeps its attributes."""
    usual(s)
    s.must(REMOTE, 'attrd_updater --name mark --update 1')
    s.admin(f'crm_resource --ban --resource {REMOTE} --node n1')
    s.await_places(REMOTE, 'Started on n2')
    s.rest()
    s.tell('calls', not_probes)
    s.tell_state(REMOTE, REMOTE, 'web')
    s.say('transient attribute', s.attribute(REMOTE, 'mark'))
    s.tell_command(REMOTE, 'crm_node --name')
    still_monitored(s)


@scene
def holder_leaves(s: Stage) -> None:
    """The member that holds the connection is shut down; the service is not touched."""
    usual(s)
    s.daemons.stop('n1')
    s.await_places(REMOTE, 'Started on n2')
    s.rest()
    s.tell('calls', not_probes)
    s.tell_state(REMOTE, REMOTE, 'web')
    still_monitored(s)


@scene
def holder_dies(s: Stage) -> None:
    """The member that holds the connection crashes: it is fenced, the remote host is not, and the service is not touched."""
    usual(s)
    s.crash('n1')
    s.await_call('switch n1 off done')
    s.await_places(REMOTE, 'Started on n2')
    s.rest()
    s.tell('calls', not_probes)
    s.tell_state(REMOTE, REMOTE, 'web')
    s.tell_command(REMOTE, 'crm_node --name')
    still_monitored(s)


@scene
def late_daemon(s: Stage) -> None:
    """A start of the connection tries again and again until its time is up."""
    s.end_remoted(signal.SIGTERM)
    configure(s, connection(start=90) + service(), prefer(REMOTE, n1=100) + prefer('web', n1='-INFINITY', n2='-INFINITY'))
    s.await_call('n1 web probe 7')
    time.sleep(5)
    s.start_remoted()
    s.await_call('far web start 0')
    s.rest()
    s.tell('calls')
    s.tell_state(REMOTE, REMOTE, 'web')
    s.say('failures', len(s.status().findall('failures/failure')))


@scene
def wrong_key(s: Stage) -> None:
    """With another key on the remote host no agent is called there, and it is fenced; with the right one it joins."""
    s.end_remoted(signal.SIGTERM)
    s.give_key(REMOTE, os.urandom(KEY_BYTES))
    s.start_remoted()
    configure(s, connection() + service(), USUAL)
    s.until('the start has failed on both members', lambda: all(s.attribute(n, f'fail-count-{REMOTE}#start_0') != 'none' for n in ('n1', 'n2')))
    s.await_call('n2 web start 0')
    s.rest()
    s.say('calls on the remote host', [str(call) for call in s.news() if call.host == 'far'])
    s.say('the remote host is on', s.is_on(REMOTE))
    s.tell_state(REMOTE, REMOTE, 'web')
    s.forget()
    s.give_key(REMOTE, s.key)
    s.power_on_remote()
    s.admin(f'crm_resource --cleanup --resource {REMOTE}')
    s.await_call('far web start 0')
    s.tell('with the right key')


# ---- the remote host fails ------------------------------------------------------------------------------------------

@scene
def daemon_ends(s: Stage) -> None:
    """pacemaker-remoted is asked to exit: the cluster takes the service away and lets it go. Started again, it rejoins."""
    s.end_remoted(signal.SIGTERM)
    s.start_remoted(patient=True)
    usual(s, connection(start=120) + service())
    left = s.seen
    s.write(REMOTE, 'web.stop.slow', '25')      # without an answer the daemon would end after 20 seconds
    s.end_remoted(signal.SIGTERM)
    s.tell('until it has ended', lambda call: call.host != 'n2')
    s.say('the remote host is on', s.is_on(REMOTE))
    s.start_remoted()
    s.until('web has left', lambda: ('n2', 'web', 'start', '0') in s.journal()[left:])
    s.admin('attrd_updater --name nudge --update 1')        # Pacemaker connects again only when it has a reason to plan
    s.until('web is back', lambda: s.places('web') == f'Started on {REMOTE}')
    s.rest()
    s.say('fenced', any(call.host == 'switch' for call in s.journal()))
    s.tell_state(REMOTE, 'web')


@scene
def daemon_vanishes(s: Stage) -> None:
    """pacemaker-remoted asks to be let go, but is gone before its service has stopped: the host is fenced."""
    s.end_remoted(signal.SIGTERM)
    s.start_remoted(patient=True)
    usual(s, connection() + service(ops=op('web', 'stop', 15)), properties={'cluster-delay': '10s'})       # Pacemaker waits these out
    s.write(REMOTE, 'web.stop.hang')
    s.signal_remoted(signal.SIGTERM)
    s.await_call('far web stop hangs')
    s.end_remoted(signal.SIGKILL)
    s.await_call('n2 web start 0')
    s.tell('calls')
    s.say('the remote host is on', s.is_on(REMOTE))


@scene
def remote_dies(s: Stage) -> None:
    """The remote host crashes: it is fenced before its service starts elsewhere. After a cleanup it joins again."""
    usual(s)
    s.crash(REMOTE)
    s.await_call('n2 web start 0')
    s.rest()
    s.tell('calls')
    s.tell_state(REMOTE, REMOTE, 'web')
    s.say('node_state', node_state(s, REMOTE))
    s.power_on_remote()
    s.admin(f'crm_resource --cleanup --resource {REMOTE}')
    s.await_call('far web start 0')
    s.rest()
    s.tell('back')
    s.say('node_state', node_state(s, REMOTE))


@scene
def remote_cut_off(s: Stage) -> None:
    """The remote host runs on behind a cut cable, and the switch is broken at first: nothing starts until it is off."""
    usual(s)
    (s.shared / 'switch-broken').touch()
    s.cut_off(REMOTE)
    s.await_call(f'switch {REMOTE} off refused', 2)
    (s.shared / 'switch-broken').unlink()
    s.await_call('n2 web start 0')
    s.tell('calls')
    s.say('the remote host is on', s.is_on(REMOTE))


@scene
def reconnect_interval(s: Stage) -> None:
    """pacemaker-remoted crashes: its host is fenced, and taken in again without a cleanup when the interval has passed."""
    usual(s, connection({'reconnect_interval': '20s'}, start=60) + service())
    lost = time.monotonic()
    s.end_remoted(signal.SIGKILL)
    s.await_call('n2 web start 0')
    s.tell('calls')
    s.power_on_remote()
    s.await_call('far web probe 7')
    s.say('the interval was kept', time.monotonic() - lost > 18)
    s.await_call('far web start 0')
    s.rest()
    s.tell('back')
    s.tell_state(REMOTE, 'web')


@scene
def maintenance(s: Stage) -> None:
    """In maintenance pacemaker-remoted is restarted, as for an upgrade: no fencing, and the service is not touched."""
    usual(s)
    s.admin('crm_attribute --name maintenance-mode --update true')
    s.rest()
    s.end_remoted(signal.SIGTERM)
    s.await_places(REMOTE, 'Stopped')
    s.start_remoted()
    s.rest()
    s.tell('in maintenance')
    s.admin('crm_attribute --name maintenance-mode --delete')
    s.await_call('far web monitor 0')
    s.rest()
    s.tell('afterwards', not_probes)
    s.tell_state(REMOTE, REMOTE, 'web')


# ---- guests and bundles ---------------------------------------------------------------------------------------------

@scene
def guest_node(s: Stage) -> None:
    """A guest starts before the service in it, and stops after it."""
    usual_guest(s)
    s.tell('start')
    s.tell_state('g1', 'vm', 'web')
    s.say('node_state', node_state(s, 'g1'))
    s.say('id_as_resource', [node.get('id_as_resource') for node in s.status().iterfind('nodes/node[@name="g1"]')])
    s.admin('crm_resource --ban --resource vm --node n1')
    s.await_call('box-on-n2 web start 0')
    s.rest()
    s.tell('move')
    set_role(s, 'vm', 'Stopped')
    s.await_call('n2 vm stop 0')
    s.rest()
    s.tell('stop')
    s.tell_state('g1', 'vm', 'web')


@scene
def guest_dies(s: Stage) -> None:
    """A guest that crashes is fenced by a stop of its resource; a guest whose host crashes, by the fencing of the host."""
    usual_guest(s)
    s.forget()
    s.must('n1', 'sh -c "kill -KILL $(cat /run/recorder/vm)"')
    s.await_call('box-on-n1 web start 0')
    s.rest()
    s.tell('the guest crashes', lambda call: call.action != 'monitor')
    s.crash('n1')
    s.await_call('box-on-n2 web start 0')
    s.rest()
    s.tell('its host crashes')
    s.tell_state('g1', 'vm', 'web')


@scene
def bundle(s: Stage) -> None:
    """A bundle of two containers with a promotable service inside, each reached at a port of its host."""
    meta = pairs('meta_attributes', 'pod', {'container-attribute-target': 'host'})
    configure(s, f'''<bundle id="pod">{meta}<podman image="none" replicas="2" promoted-max="1"/><network control-port="3123"/>
        {promotable_service()}</bundle>''', '')
    s.until('one instance is promoted', lambda: any(call[1:] == ('db', 'monitor', '8') for call in s.news()))
    s.rest()
    s.say('started', sorted(f'{call.host} {call.resource.rstrip("-01")}' for call in s.news() if call.action == 'start'))
    s.say('promoted', sum(call.action == 'promote' for call in s.news()))
    s.say('nodes', [s.node('pod-0'), s.node('pod-1')])
    s.say('scores of the hosts', [s.attribute(node, 'master-db') for node in ('n1', 'n2')])
    container = next(call.resource for call in s.news() if call.host == 'n1' and call.action == 'start')
    given = environment(s, 'n1', container)
    for name in ('image', 'run_cmd', 'run_opts', 'mount_points', 'monitor_cmd'):
        s.say(name, given.get(f'OCF_RESKEY_{name}', '').replace(f'pod-{container[-1]}', 'pod-N'))
    s.forget()
    set_role(s, 'pod', 'Stopped')
    s.until('both containers are stopped', lambda: sum(call.action == 'stop' and call.resource != 'db' for call in s.news()) == 2)
    for node in ('n1', 'n2'):
        s.say(f'stopped on {node}', [call.resource.rstrip('-01') for call in s.news() if call.host.endswith(node) and call.action == 'stop'])
