"""The scenes. Each one acts on a new cluster and says what it saw; none contains the right answer."""
import re
import time

from config import FENCING, MONITOR, ROLES, alert, clone, group, nvset, prefer, primitive, properties, where
from stage import Stage, scene

NOTIFIED = 'notify_(start|stop|promote|demote|active|promoted)_uname'
# Variables that only one of the two sets, without a consequence for agents.
OPTIONAL = 'OCF_OUTPUT_FORMAT=text|meta_(interval=0$|name=|op_target_rc=)'
STANDBY = 'crm_attribute -N n1 -n standby -v on'


def moment(seconds: float) -> str:
    return time.strftime('%Y-%m-%d %H:%M:%SZ', time.gmtime(time.time() + seconds))


def database(s: Stage, *more: str, meta: str = 'notify=true', ops: tuple[str, ...] = ROLES) -> None:
    """A promotable clone, promoted on n1."""
    s.given(clone('dbs', primitive('db', *ops), f'promotable=true {meta}'), *more)
    for node, score in zip(s.nodes, (100, 10, 5)):
        s.admin(f'crm_attribute -N {node} -l reboot -n master-db -v {score}')
        s.wait('n1 db promote 0')
    s.rest()
    s.forget()


# ---- what an agent is given -----------------------------------------------------------------------------------------

def tell_environments(s: Stage, prefix: str) -> None:
    first = {(call.action, call.resource, call.host): call for call in reversed(s.news())}
    for _, call in sorted(first.items()):
        s.say(f'{call.host} {call.resource} {call.action}')
        lines = [f'  {name}={value}'.rstrip() for name, value in sorted(call.env.items()) if name.startswith(prefix)]
        s.answers += [line for line in lines if not re.search(OPTIONAL, line)]


@scene(1)
def env_primitive(s: Stage) -> None:
    """every OCF variable of a probe, a start, two monitors and a stop"""
    s.load(primitive('a', MONITOR, 'monitor interval=3s timeout=1min OCF_CHECK_LEVEL=10 on-fail=restart', 'start timeout=45s soft=start',
                     params='fixed="two  words, $HOME <ü>" soft=plain with-dash=1 empty=', meta='migration-threshold=3 own=x'))
    s.wait('monitor 0', 'monitor-10 0')
    s.admin('crm_resource -r a --meta -p target-role -v Stopped')
    s.wait('stop 0')
    tell_environments(s, 'OCF_')


@scene(1)
def env_promotable(s: Stage) -> None:
    """every meta attribute in the life of a promotable clone with notifications"""
    s.admin('crm_attribute -N n1 -n master-db -v 5')
    s.given(clone('dbs', primitive('db', *ROLES), 'promotable=true notify=true target-role=Stopped'))
    s.admin('crm_resource -r dbs --meta -p target-role -v Promoted')
    s.wait('monitor 8')
    s.admin('crm_resource -r dbs --meta -p target-role -v Stopped')
    s.wait('db stop 0')
    tell_environments(s, 'OCF_RESKEY_CRM')


@scene(1)
def env_by_hand(s: Stage) -> None:
    """what an agent learns of its clone when crm_resource runs it directly"""
    s.given(clone('dbs', primitive('db', *ROLES), 'promotable=true notify=true'))
    for option in '--force-check', '--validate':
        s.step(f'crm_resource {option} -r db', env='feature_set|meta_(notify|promotable|clone)$')


@scene(1)
def init_script(s: Stage) -> None:
    """the life of an LSB resource"""
    s.load(primitive('a', MONITOR, agent='lsb:script'))
    s.tell('start', 'start 0')
    s.fail('script', 'status', 1)
    s.tell('dead, with a PID file', 'start 0')
    s.tell_state()


@scene(1)
def trace(s: Stage) -> None:
    """trace_ra is added to the operations of a running resource"""
    s.given(primitive('a', MONITOR, 'stop timeout=20s'))
    s.load(primitive('a', f'{MONITOR} trace_ra=1', 'stop trace_ra=1'))
    s.until('a monitor is traced', lambda: any('OCF_RESKEY_trace_ra' in call.env for call in s.news()))
    s.tell('traced')
    s.step('crm_resource -r a --meta -p target-role -v Stopped', 'stop 0', env='trace')


# ---- failures -------------------------------------------------------------------------------------------------------

@scene(1)
def on_fail_kinds(s: Stage) -> None:
    """one failed monitor with on-fail=restart, stop, block and ignore, and a cleanup"""
    kinds = ('restart', 'stop', 'block', 'ignore')
    s.given(*(primitive(kind, f'{MONITOR} on-fail={kind}') for kind in kinds))
    for kind in kinds:
        s.damage('n1', kind)
    s.tell('failed', *(f'{kind} monitor 1' for kind in kinds), 'restart start 0')
    s.tell_state(counts=False)
    for kind in kinds[2:]:
        s.damage('n1', kind, 0)
    s.tell('healed', 'block monitor 0', 'ignore monitor 0', only='(start|stop) 0')
    s.tell_state(counts=False)
    s.step('crm_resource --cleanup', 'stop start 0')
    s.tell_state()


@scene(1)
def lasting_failure(s: Stage) -> None:
    """a monitor that keeps failing while the resource is unmanaged"""
    s.given(primitive('a', 'monitor interval=1s', meta='migration-threshold=3'))
    s.step('crm_resource -r a --meta -p is-managed -v false')
    s.damage('n1', 'a', 7)
    s.wait('monitor 7', times=5)
    s.damage('n1', 'a', 0)
    s.forget()
    s.tell('repaired by hand', 'monitor 0', only='start|stop')
    s.tell_state()
    s.step('crm_resource -r a --meta -p is-managed -v true')


@scene(2)
def on_fail_standby(s: Stage) -> None:
    """on-fail=standby, until a cleanup"""
    s.given(primitive('a', f'{MONITOR} on-fail=standby'), primitive('b'), prefer('a'), prefer('b'))
    s.fail('a', 'monitor')
    s.tell('failed', 'n2 a start 0')
    s.say('n1', s.node('n1'))
    s.step('crm_resource --cleanup -r a', 'n1 a start 0')
    s.tell_state()


@scene(2)
def on_fail_fence(s: Stage) -> None:
    """on-fail=fence"""
    s.given(FENCING, primitive('a', f'{MONITOR} on-fail=fence'), prefer('a'))
    s.damage('n1', 'a')
    s.tell('failed', 'n2 a start 0', by='')
    s.tell_state()


@scene(1)
def on_fail_demote(s: Stage) -> None:
    """on-fail=demote"""
    database(s, meta='', ops=(f'{ROLES[0]} on-fail=demote', ROLES[1]))
    s.fail('db', 'monitor', 9)
    s.tell('failed', 'promote 0')
    s.tell_state()


@scene(1)
def wrong_roles(s: Stage) -> None:
    """a promoted instance is found unpromoted, stopped and failed; a demotion fails; it is promoted by hand"""
    database(s, meta='')
    for status in 0, 7, 9:
        s.fail('db', 'monitor', status)
        s.tell(f'status {status}', 'promote 0')
    s.fail('db', 'demote')
    s.step('crm_resource -r dbs --meta -p target-role -v Unpromoted', 'start 0')
    s.fail('db', 'monitor', 8)
    s.tell('promoted by hand', 'demote 0')
    s.tell_state()


@scene(1)
def ignored_start_and_stop(s: Stage) -> None:
    """on-fail=ignore for the start and the stop of a group's member"""
    s.fail('b', 'start')
    s.fail('b', 'stop')
    s.load(group('g', primitive('a'), primitive('b', 'start on-fail=ignore', 'stop on-fail=ignore'), primitive('c')))
    s.tell('start', 'b start 1', by='')
    s.tell_state()
    s.step('crm_resource -r g --meta -p target-role -v Stopped', 'a stop 0', by='')
    s.tell_state()


@scene(2)
def migration_threshold(s: Stage) -> None:
    """two failures move a resource, and failure-timeout brings it back"""
    s.given(primitive('a', MONITOR, meta='migration-threshold=2'), prefer('a'))
    for _ in range(2):
        s.fail('a', 'monitor', 7)
        s.tell('failed', 'start 0')
    s.tell_state()
    s.step('crm_resource -r a --meta -p failure-timeout -v 10s', 'n1 a start 0')
    s.tell_state()


@scene(2)
def exit_codes(s: Stage) -> None:
    """soft, hard and fatal results of a start, with start-failure-is-fatal=false"""
    codes = (1, 2, 5, 6, 7)
    for code in codes:
        s.fail(f'r{code}', 'start', code, on='n1')
    s.load(properties('start-failure-is-fatal=false'), *(primitive(f'r{code}') + prefer(f'r{code}') for code in codes))
    s.tell('start', 'r7 start 0')
    s.tell_state()


@scene(1)
def degraded(s: Stage) -> None:
    """a monitor reports 190, running but degraded"""
    s.given(primitive('a', 'monitor interval=1s', meta='migration-threshold=1'))
    s.damage('n1', 'a', 190)
    s.tell('degraded', 'monitor 190')
    s.tell_state()


@scene(1)
def unique_clone_threshold(s: Stage) -> None:
    """one instance of a globally unique clone reaches its migration-threshold"""
    s.given(clone('all', primitive('a', MONITOR, meta='migration-threshold=1'), 'globally-unique=true clone-max=2 clone-node-max=2'))
    s.fail('a:1', 'monitor')
    s.tell('failed', 'stop 0')
    s.tell_state()


@scene(1)
def timeouts(s: Stage) -> None:
    """a start, a monitor and a stop time out; an agent is killed; another one is missing"""
    s.given(primitive('b', f'{MONITOR} timeout=3s'), primitive('c', 'stop timeout=3s'))
    for resource, action in ('a', 'start'), ('b', 'monitor'), ('c', 'stop'):
        s.hook(resource, action, 'note hangs; sleep 100', once=True)
    s.hook('d', 'start', 'kill -KILL $$')
    s.load(primitive('a', 'start timeout=3s'), primitive('c', meta='target-role=Stopped'), primitive('d'), primitive('e', agent='ocf:referee:None'))
    s.tell('timeouts', 'a stop 0', 'b start 0')
    s.tell_state()
    s.ask('ps -C sleep -o args=')


@scene(1)
def first_monitor_fails(s: Stage) -> None:
    """a probe fails, and the first monitor after a start"""
    s.fail('a', 'probe')
    s.fail('b', 'monitor', 7)
    s.load(primitive('a', MONITOR), primitive('b', 'monitor interval=1min'))
    s.tell('start', 'a monitor 0', 'b monitor 0')
    s.tell_state()


@scene(2)
def stopped_role_monitor(s: Stage) -> None:
    """a monitor for the role Stopped finds a second copy"""
    s.given(primitive('a', MONITOR, 'monitor interval=3s role=Stopped'), prefer('a'))
    s.damage('n2', 'a', 0)
    s.tell('started by hand on n2', 'n2 a stop 0', by='host', only='start|stop')
    s.tell_state()
    s.wait('n2 a monitor 7')


# ---- time -----------------------------------------------------------------------------------------------------------

@scene(1)
def interval_origin(s: Stage) -> None:
    """a monitor keeps to the times that interval-origin gives it"""
    s.hook('web', 'monitor', 'note $(date +%s)')
    s.load(primitive('web', 'monitor interval=15s interval-origin="2020-01-01 00:00:00Z"'))
    s.until('three monitors', lambda: len(s.news('monitor 0')) >= 3, 45 + s.patience)
    s.say('at most 6 s after a multiple of 15 s', [int(call.notes[0]) % 15 <= 6 for call in s.news('monitor 0')[:3]])


@scene(1)
def nightly_monitor(s: Stage) -> None:
    """a member of a group fails while the daily check of another member is hours away"""
    s.load(group('g', primitive('disk', f'monitor interval=24h interval-origin="{moment(-6 * 3600)}"'), primitive('web', MONITOR)))
    s.wait('web monitor 0', times=2)
    s.forget()
    s.damage('n1', 'web', 7)
    s.say('recovered within 20 s', s.within(20, lambda: s.news('web start 0')))


@scene(1)
def action_limit(s: Stage) -> None:
    """node-action-limit=2, with monitors that wait for a long start-delay"""
    for name in 'abcde':
        s.hook(name, 'start', 'sleep 1')
    s.given(properties('node-action-limit=2'))
    s.load(*(primitive(name, 'monitor interval=1h start-delay=30min') for name in 'abcde'))
    s.say('all started within 20 s', s.within(20, lambda: len(s.news('start 0')) == 5))
    starts = s.news('start')
    s.say('at most two at a time', all(sum(other.began <= call.began < other.ended for other in starts) <= 2 for call in starts))


@scene(1)
def date_rule(s: Stage) -> None:
    """a location rule and a parameter's rule expire by themselves"""
    end = moment(10)
    s.load(primitive('a'), where('a', '-INFINITY', f'<date_expression id="a-date" operation="lt" end="{end}"/>'),
           primitive('b', params='fixed=late', more=nvset('instance_attributes', 'early', 'fixed=early', f'<date_expression id="b-date" operation="lt" end="{end}"/>', 9)))
    s.tell('both', 'a start 0', 'b stop 0', env='fixed')


# ---- changes of the configuration -----------------------------------------------------------------------------------

@scene(1)
def reload(s: Stage) -> None:
    """reload-agent, the older reload, and a restart that stops with the old parameters"""
    def both(params: str) -> str:
        return primitive('new', MONITOR, params=params) + primitive('old', MONITOR, params=params, agent='ocf:referee:Legacy')

    s.given(both('fixed=1 soft=1'))
    for params in 'soft=2', 'fixed=2 soft=3', 'undeclared=1':
        s.load(both(params))
        s.tell(params, 'new (reload|start)', 'old (reload|start)', env='fixed|soft|undeclared')
        s.wait('new monitor 0', 'old monitor 0')
        s.say('monitored with soft', sorted({call.env['OCF_RESKEY_soft'] for call in s.news()}))


@scene(1)
def reload_fails(s: Stage) -> None:
    """a reload fails, and another one times out"""
    s.given(*(primitive(name, MONITOR, 'reload-agent timeout=3s', params='soft=1') for name in 'ab'))
    s.fail('a', 'reload-agent')
    s.hook('b', 'reload-agent', 'sleep 100')
    s.load(*(primitive(name, params='soft=2') for name in 'ab'))
    s.tell('reload', 'a stop 0', 'b start 0', only='reload|stop|b start')


@scene(1)
def reload_promoted(s: Stage) -> None:
    """a promoted instance is reloaded"""
    database(s, meta='')
    s.step('crm_resource -r db -p soft -v 2', 'reload|stop')
    s.tell_state()


@scene(1)
def monitor_changes(s: Stage) -> None:
    """a monitor's interval changes with a reload; it is disabled; maintenance pauses it"""
    def watch(what: str) -> None:
        s.tell(what)
        time.sleep(4)
        s.say('intervals', sorted({call.env['OCF_RESKEY_CRM_meta_interval'] for call in s.news('monitor')}))

    s.given(primitive('a', MONITOR, params='soft=1'))
    s.load(primitive('a', MONITOR, params='soft=2').replace('interval="2s"', 'interval="1s"'))
    watch('changed')
    for change in 'maintenance=true', 'maintenance=false':
        s.load(primitive('a', meta=change))
        watch(change)
    s.admin('''cibadmin --modify -X '<op id="a-monitor-2s" enabled="false"/>' ''')
    watch('disabled')


@scene(1)
def orphans(s: Stage) -> None:
    """running resources are deleted, with and without stop-orphan-resources; a failed one's name is used again"""
    s.given(primitive('a', MONITOR, 'stop timeout=90s', params='fixed=1'), primitive('b', MONITOR, params='fixed=2'))
    s.fail('a', 'monitor')
    s.tell('failed', 'a start 0')
    s.step('''cibadmin --delete -X '<primitive id="a"/>' ''', 'a stop 0', env='fixed|timeout')
    s.load(properties('stop-orphan-resources=false'), primitive('a', params='fixed=3', meta='migration-threshold=1'))
    s.step('''cibadmin --delete -X '<primitive id="b"/>' ''', env='fixed')
    s.tell_state()


@scene(1)
def agent_changes(s: Stage) -> None:
    """a running resource gets another agent"""
    s.given(primitive('a', MONITOR, params='fixed=1'))
    s.load(primitive('a', params='fixed=2', agent='ocf:referee:Legacy'))
    s.tell('changed', 'start 0', env='RESOURCE_TYPE|fixed')
    s.wait('monitor 0')
    s.say('monitored by', s.news()[-1].env['OCF_RESOURCE_TYPE'])


@scene(1)
def cleanup_one_operation(s: Stage) -> None:
    """cleanup of one operation's failures, of all, and refresh"""
    s.given(primitive('a', MONITOR, 'monitor interval=3s OCF_CHECK_LEVEL=10'), primitive('b', MONITOR))
    for resource, action in ('a', 'monitor'), ('a', 'monitor-10'), ('b', 'monitor'):
        s.fail(resource, action)
        s.tell('failed', 'start 0')
    for options in '--cleanup -r b -n start', '--cleanup -r a -n monitor -I 3s', '--cleanup -r a', '--refresh':
        s.step(f'crm_resource {options}', only='start|stop')
        s.tell_state()


@scene(1)
def failcount_reset(s: Stage) -> None:
    """the shell sets a fail count to 0"""
    s.given(primitive('a', MONITOR))
    s.fail('a', 'monitor')
    s.tell('failed', 'start 0')
    s.step('crm resource failcount a set n1 0')
    s.ask('crm_failcount -r a -N n1 -G -q')


@scene(2)
def refresh_during_start(s: Stage) -> None:
    """a refresh and a move while a start is at work"""
    s.hook('a', 'start', 'gate go', on='n1')
    s.load(primitive('a', MONITOR, 'start timeout=90s'), prefer('a'))
    s.wait('n1 a start')
    s.run('timeout 4 crm_resource --refresh -r a')
    s.load(prefer('a', 'n2', 200))
    time.sleep(3)
    s.open('go')
    s.tell('moved', 'n2 a start 0', only='start|stop')
    s.tell_state()


@scene(2)
def restart_and_fail(s: Stage) -> None:
    """crm_resource --restart and --fail for members of a group"""
    s.given(group('g', *(primitive(name, MONITOR) for name in 'abc')), prefer('g'))
    s.step('crm_resource --restart -r b', by='')
    s.step('crm_resource --fail -r c -N n1', 'c start 0')
    s.tell_state(counts=False)


@scene(2)
def restart_one_instance(s: Stage) -> None:
    """crm_resource --restart for a clone on one node"""
    s.given(clone('all', primitive('web', MONITOR)))
    s.step('crm_resource --restart -r all -N n1', by='host')


# ---- live migration -------------------------------------------------------------------------------------------------

@scene(2)
def migration_steps(s: Stage) -> None:
    """live migration: without a failure, and with each of its steps failing"""
    names = {'fine': 'none', 'to': 'migrate_to', 'from': 'migrate_from', 'stop': 'stop'}
    s.given(*(primitive(name, MONITOR, meta='allow-migrate=true') + prefer(name) for name in names))
    for name, action in names.items():
        s.fail(name, action)
        s.load(prefer(name, 'n2', 200))
        s.tell(f'{action} fails', f'n1 {name} stop', by='host', env='migrate_')
    s.tell_state()


@scene(2)
def migration_interrupted(s: Stage) -> None:
    """the configuration changes during migrate_to; then the resource migrates back and forth"""
    s.given(primitive('vm', MONITOR, meta='allow-migrate=true'), prefer('vm'))
    s.hook('vm', 'migrate_to', 'gate go')
    s.load(prefer('vm', 'n2', 200))
    s.wait('migrate_to')
    s.admin('crm_attribute -n anything -v 1')
    time.sleep(1)
    s.open('go')
    s.tell('there', 'n2 vm monitor 0')
    for score in 0, 200:
        s.load(prefer('vm', 'n2', score))
        s.tell('again', 'vm stop 0')
    s.step('crm_resource -r vm -p soft -v 2', 'reload|stop')
    s.tell_state()


@scene(2)
def migration_source_dies(s: Stage) -> None:
    """the source crashes during migrate_from"""
    s.given(FENCING, primitive('vm', MONITOR, 'migrate_from timeout=60s', meta='allow-migrate=true'), prefer('vm'))
    s.hook('vm', 'migrate_from', 'gate go')
    s.load(prefer('vm', 'n2', 200))
    s.wait('migrate_from')
    s.crash('n1')
    s.open('go')
    s.tell('crash', 'off-n1 0')
    s.tell_state()


# ---- clones and notifications ---------------------------------------------------------------------------------------

@scene(2)
def notify_switchover(s: Stage) -> None:
    """the notifications of a switchover, one of which fails"""
    database(s)
    s.fail('db', 'pre-demote', on='n2')
    s.step('crm_attribute -N n2 -l reboot -n master-db -v 200', 'n2 db promote 0', by='host', env=NOTIFIED)
    s.tell_state()


@scene(2)
def notify_promote_fails(s: Stage) -> None:
    """the notifications around a promotion that fails"""
    database(s, clone('dbs', '', 'migration-threshold=1'))
    s.fail('db', 'promote', on='n2')
    s.step('crm_attribute -N n2 -l reboot -n master-db -v 200', 'n1 db promote 0', by='host', env=NOTIFIED)
    s.tell_state()


@scene(2)
def notify_fencing(s: Stage) -> None:
    """the survivor is told of a fenced primary"""
    database(s, FENCING)
    s.hook('switch', 'off-n1', 'sleep 2')
    s.crash('n1')
    s.tell('failover', 'n2 db promote 0', only='off|db promote|post-promote', by='', env='notify_promote_uname')
    s.say('told of the demotion', any(call.action == 'post-demote' for call in s.calls()))


@scene(2)
def notify_with_attributes(s: Stage) -> None:
    """a switchover during which the agent sets attributes, as database agents do"""
    database(s)
    for action in 'pre-demote', 'demote', 'pre-promote', 'promote':
        s.hook('db', action, f'publish did-{action} yes; sleep 1')
    s.step('crm_attribute -N n2 -l reboot -n master-db -v 200', 'n2 db promote 0', by='host', env=NOTIFIED)


@scene(1)
def score_withdrawn(s: Stage) -> None:
    """an instance withdraws its promotion score in the notification before its promotion"""
    s.given(clone('dbs', primitive('db', *ROLES), 'promotable=true notify=true'))
    s.hook('db', 'pre-promote', 'publish master-db -INFINITY')
    for _ in range(4):
        s.step('crm_attribute -N n1 -l reboot -n master-db -v 100', 'pre-promote 0', only='db promote')


# ---- attributes and nodes -------------------------------------------------------------------------------------------

@scene(2)
def dampening(s: Stage) -> None:
    """a dampened attribute that recovers in time moves nothing; its delay holds on other nodes"""
    s.given(primitive('a'), prefer('a'), where('a', '-INFINITY', '<expression id="e" attribute="link" operation="eq" value="0"/>'))
    s.admin('attrd_updater -n link -B 2 -d 5s', 'n1')
    s.until('the first value is written', lambda: s.attribute('n1', 'link') == '2')
    s.admin('attrd_updater -n link -B 0 -d 5s; attrd_updater -n link -B 1 -d 5s', 'n1')
    s.until('the value is written', lambda: s.attribute('n1', 'link') == '1')
    s.tell('a short loss')
    s.admin('attrd_updater -n link -Y -d 120s', 'n1')
    s.rest()
    s.step('attrd_updater -n link -U 0 -N n1')
    s.say('in the CIB', s.attribute('n1', 'link'))


@scene(1)
def attribute_refresh(s: Stage) -> None:
    """attrd_updater --refresh writes dampened values at once"""
    for options in '-n slow -U 0', '-n slow -Y -d 300s', '-n slow -U 1', '--refresh':
        s.step(f'attrd_updater {options}')
        s.say('in the CIB', s.attribute('n1', 'slow'))


@scene(2)
def private_attributes(s: Stage) -> None:
    """private attributes are shared, do not reach the scheduler, and end with their node"""
    s.given(primitive('a'), prefer('a'), where('a', '-INFINITY', '<expression id="e" attribute="position" operation="defined"/>'))
    s.step('attrd_updater -p -l reboot -n position -N n1 -U "3#1 A/B"')
    s.ask('''attrd_updater -p -l reboot -n position -N n1 -Q
        crm_attribute -l reboot -n position -N n1 -G -q''')
    s.leave('n1')
    s.join('n1')
    s.rest()
    s.ask('attrd_updater -p -n position -N n1 -Q | grep -c A/B')


@scene(2)
def node_health(s: Stage) -> None:
    """migrate-on-red, and allow-unhealthy-nodes"""
    s.given(properties('node-health-strategy=migrate-on-red'), primitive('a'), primitive('b', meta='allow-unhealthy-nodes=true'), prefer('a'), prefer('b'))
    s.step("attrd_updater -N n1 -n '#health-disk' -U red", 'a start 0')
    s.step("attrd_updater -N n1 -n '#health-disk' -D", 'a start 0')


@scene(2)
def shutdown_lock(s: Stage) -> None:
    """resources stay locked to a node that has left, until a refresh or its return"""
    s.given(FENCING, properties('shutdown-lock=true'), primitive('a', MONITOR), primitive('b', MONITOR), prefer('a'), prefer('b'))
    s.leave('n1')
    s.tell('n1 has left')
    s.step('crm_resource --refresh -r a -N n1', 'n2 a start 0')
    s.join('n1')
    s.tell('n1 is back', 'n1 b start 0')
    s.step(STANDBY, 'n2 b start 0')


@scene(2)
def terminate(s: Stage) -> None:
    """a node asks to be fenced with the attribute terminate, and returns"""
    s.given(FENCING, primitive('a', MONITOR), prefer('a'))
    s.run('crm_attribute -t status -n terminate -v true -N n1', 'n1')
    s.tell('terminate', 'n2 a start 0', by='')
    s.join('n1')
    s.tell('n1 is back', 'n1 a start 0', by='')


@scene(2)
def commands_of_agents(s: Stage) -> None:
    """what the agents for SAP HANA, RabbitMQ, Galera, Db2 and PostgreSQL ask the cluster"""
    database(s, FENCING, meta='')
    views = '''crm_node -l | sort
        crm_node -p | tr ' ' '\\n' | sort
        crm_node -q
        crm_resource -W -r db | sort
        crm_mon -1 --include none,nodes --node n1 | grep -v pacemakerd
        OCF_RESOURCE_INSTANCE=db crm_attribute -N n1 -Gq --promotion
        crm_attribute -N n1 -G -n roles -l reboot -q -d none
        cibadmin -Q --xpath "//node_state[@crmd='online']//nvpair[@name='roles']" | sort
        crm_mon -1 --output-as=xml | xmllint --xpath "//nodes//node[@online='true' and @standby='false']/@name" -
        CIB_file=<(cibadmin -Q | sed 's/validate-with="[^"]*"/validate-with="none"/') crm_mon -1 --output-as=xml | grep -c 'role="Promoted"' '''
    s.ask('''crm_node -n
        crm_attribute --type crm_config --name cluster-infrastructure -q
        crm_attribute -G -n site -t crm_config -q -d ""
        crm_attribute -n site -G
        crm_attribute -v SOK -n site -t crm_config -s Replication
        crm_attribute -n site -G
        crm_attribute -N n1 -n standby -G -l forever -q -d off
        crm_attribute -N n1 -v 4:P:master1::worker: -n roles -l reboot
        crm_attribute -n roles -v - -l reboot; sleep 1
        crm_attribute -N n1 -l reboot --name roles --quiet
        crm_attribute -N n1 -l reboot --name absent --query
        crm_attribute -N n1 -l reboot --name absent -D
        crm_attribute -N n1 -l forever -n blank -v ""
        crm_attribute -N n1 -l forever -n blank -G
        crm_attribute -N n1 -l reboot -n blank -v ""; sleep 1
        crm_attribute -N n1 -l reboot -n blank -G
        crm_attribute -N "" -l reboot -n roles -G -q
        crm_attribute -N stranger -l forever -n roles -G -q -d none
        OCF_RESOURCE_INSTANCE=db crm_attribute "" "" -G -q --promotion
        OCF_RESOURCE_INSTANCE=db crm_attribute "" "" -v 12 --promotion; sleep 1
        OCF_RESOURCE_INSTANCE=db crm_master -G -q -l reboot
        OCF_RESOURCE_INSTANCE=db crm_master -v -inf -l reboot; sleep 1
        OCF_RESOURCE_INSTANCE=db crm_attribute -p db -G
        OCF_RESOURCE_INSTANCE=db:1 crm_master -Q -v 10 -l reboot
        OCF_RESOURCE_INSTANCE=db crm_master -Q -v 10 -l reboot; sleep 1
        OCF_RESOURCE_INSTANCE=db crm_master --lifetime forever --quiet --get-value --node n1
        attrd_updater -R
        cibadmin -Ql | xmllint --xpath "string(//clone/meta_attributes/nvpair[@name='promotable']/../../@id)" -
        crm_resource --resource db --meta --get-parameter promotable
        crm_failcount -r db -N n1 -G -Q''')
    s.rest()
    s.ask(views)
    s.crash('n1')
    s.wait('n2 db promote 0')
    s.rest()
    s.ask(views)


@scene(2)
def unusual_options(s: Stage) -> None:
    """spellings that the takeover hook of SAP HANA and rabbitmq-server-ha use; a node's name in capitals"""
    s.step('crm_attribute -n action -v T -l reboot')
    s.ask('''crm_attribute -n action -G -t reboot -q
        crm_attribute -n absent -G -t reboot -q
        crm_node -l -p | xargs -n1 | sort
        crm_attribute -N N2 -l reboot -n action -G -q''')


# ---- alerts ---------------------------------------------------------------------------------------------------------

@scene(1)
def alerts_resources(s: Stage) -> None:
    """the variables of resource alerts, for two recipients"""
    recipients = '<recipient id="one" value="first"/><recipient id="two" value="second">' + nvset('instance_attributes', 'its', 'own=two') + '</recipient>'
    shown = '^own|CRM_alert_(?!timestamp_|node_seq|exec_time)'
    s.given(alert('<select_resources/>', 'own=all', 'timestamp-format=%C%%', recipients))
    s.load(primitive('a', MONITOR))
    s.wait('monitor 0')
    s.tell_alerts('start', shown)
    s.fail('a', 'monitor', 7)
    s.wait('start 0')
    s.tell_alerts('recovery', 'alert_(task|desc|rc|status|target_rc|interval)')


@scene(1)
def alerts_attributes(s: Stage) -> None:
    """alerts for chosen attributes"""
    s.given(alert('<select_attributes><attribute id="x" name="link"/><attribute id="y" name="hidden"/></select_attributes>'))
    for options in '-n link -U 1', '-n other -U 1', '-n link -D', '-n hidden -p -U 1':
        s.admin(f'attrd_updater {options}')
        s.tell_alerts(options, 'CRM_alert_(?!timestamp|node_seq)')


@scene(2)
def alerts_fencing(s: Stage) -> None:
    """alerts for a lost node and its fencing"""
    s.given(FENCING, alert('<select_nodes/><select_fencing/>'))
    s.crash('n1')
    s.wait('alert fencing 0', 'alert node 0')
    s.say('desc', s.news('alert node')[0].env['CRM_alert_desc'])
    s.tell_alerts('crash', 'CRM_alert_(?!timestamp|node_seq|desc)')
