#!/usr/bin/python3
"""A client of corosync's unchanged libraries. A command a line comes in, as a JSON list; an answer or an event a line goes
out, as a JSON object. Like dlm_controld it has one connection a group, and sleeps in poll() on the libraries' descriptors."""
import ctypes as C
import json
import os
import select
import socket
import struct
import sys
import time
import zlib

cpg, quorum, votequorum, cfg, cmap = (C.CDLL(name) for name in (
    'libcpg.so.4', 'libquorum.so.5', 'libvotequorum.so.8', 'libcfg.so.7', 'libcmap.so.4'))
u32, u64, size, ref = C.c_uint32, C.c_uint64, C.c_size_t, C.byref
OK, TRY_AGAIN, DISPATCH_ALL, AGREED, TRACK_CHANGES = 1, 6, 2, 2, 2
ERRORS = {1: 'ok', 2: 'library', 6: 'try-again', 7: 'invalid-param', 9: 'bad-handle', 11: 'access', 12: 'not-exist', 14: 'exist',
          16: 'interrupt', 19: 'not-supported', 26: 'too-big', 27: 'no-sections', 10: 'busy'}
REASONS = {1: 'join', 2: 'leave', 3: 'nodedown', 4: 'nodeup', 5: 'procdown'}
NUMBERS = {'u8': C.c_uint8, 'u32': u32, 'u64': u64}


def record(*fields):
    return type('Record', (C.Structure,), {'_fields_': fields})


Name = record(('length', u32), ('value', C.c_ubyte * 128))
Address = record(('node', u32), ('pid', u32), ('reason', u32))
Ring = record(('node', u32), ('seq', u64))
Listed = record(('group', Name), ('node', u32), ('pid', u32))
Piece = record(('base', C.c_char_p), ('length', size))
NodeAddress = record(('length', C.c_int), ('address', C.c_ubyte * 28))
Votes = record(*((f, u32) for f in ['node', 'state', 'votes', 'expected', 'highest', 'total', 'quorum', 'flags', 'device_votes']), ('device', C.c_char * 255))
Addresses, Nodes = C.POINTER(Address), C.POINTER(u32)
Deliver = C.CFUNCTYPE(None, u64, C.POINTER(Name), u32, u32, C.c_void_p, size)
Change = C.CFUNCTYPE(None, u64, C.POINTER(Name), Addresses, size, Addresses, size, Addresses, size)
Totem = C.CFUNCTYPE(None, u64, Ring, u32, Nodes)
Verdict = C.CFUNCTYPE(None, u64, u32, Ring, u32, Nodes)
NodeList = C.CFUNCTYPE(None, u64, Ring, u32, Nodes, u32, Nodes, u32, Nodes)
CpgModel = record(('model', C.c_int), ('deliver', Deliver), ('change', Change), ('totem', Totem), ('flags', u32))
QuorumModel = record(('model', C.c_int), ('verdict', Verdict), ('nodes', NodeList))

groups, watched, streams, sent = {}, {}, set(), {}


def say(**what):
    os.write(1, (json.dumps({**what, 'time': time.monotonic()}) + '\n').encode())


def patiently(call, *arguments):
    end = time.monotonic() + 30
    while (error := call(*arguments)) == TRY_AGAIN and time.monotonic() < end:
        time.sleep(0.002)
    return error


class Refused(Exception):
    pass


def must(call, *arguments):
    if (error := patiently(call, *arguments)) != OK:
        raise Refused(ERRORS.get(error, str(error)))


def name_of(text):
    return Name(len(text), (C.c_ubyte * 128)(*text.encode()))


def text_of(name):
    return bytes(name.value[:name.length]).decode()


def group_of(handle):
    return next(group for group, known in groups.items() if known.value == handle)


def watch(what, handle, get, dispatch):
    descriptor = C.c_int()
    must(get, handle, ref(descriptor))
    watched[descriptor.value] = (what, handle, dispatch)


@Deliver
def on_message(handle, name, node, pid, data, length):
    data = C.string_at(data, length)
    number, digest = struct.unpack('<II', data[:8].ljust(8, b'\0'))
    say(event='message', group=group_of(handle), named=text_of(name[0]), sender=[node, pid], number=number, size=length,
        whole=digest == zlib.crc32(data[8:]))


@Change
def on_change(handle, name, members, n_members, left, n_left, joined, n_joined):
    def why(addresses):
        return [[a.node, a.pid, REASONS.get(a.reason, a.reason)] for a in addresses]
    say(event='change', group=group_of(handle), named=text_of(name[0]), members=[[a.node, a.pid] for a in members[:n_members]],
        left=why(left[:n_left]), joined=why(joined[:n_joined]))


@Totem
def on_ring(handle, ring, count, members):
    say(event='ring', group=group_of(handle), ring=[ring.seq, ring.node], members=sorted(members[:count]))


@Verdict
def on_verdict(_, quorate, ring, count, members):
    say(event='quorum', quorate=quorate, ring=[ring.seq, ring.node], members=sorted(members[:count]))


@NodeList
def on_nodes(_, ring, n_members, members, n_joined, joined, n_left, left):
    say(event='nodes', ring=[ring.seq, ring.node], members=sorted(members[:n_members]), joined=sorted(joined[:n_joined]),
        left=sorted(left[:n_left]))


def connect(initialize, *more):
    handle = u64()
    must(initialize, ref(handle), *more)
    return handle


def ask(initialize, finalize, question):
    handle = connect(initialize, None)
    try:
        return question(handle)
    finally:
        finalize(handle)


class Commands:
    def pid():
        return os.getpid()

    def user(uid):
        os.setgroups([])
        os.setgid(uid)
        os.setuid(uid)

    def open(group):
        groups[group] = connect(cpg.cpg_model_initialize, 1, ref(CpgModel(1, on_message, on_change, on_ring, 1)), None)
        watch('cpg', groups[group], cpg.cpg_fd_get, cpg.cpg_dispatch)

    def join(group, messages=0):
        """The messages follow at once, before the join is confirmed."""
        Commands.open(group)
        must(cpg.cpg_join, groups[group], ref(name_of(group)))
        Commands.send(group, messages, 64)

    def join_twice(group):
        ask(cpg.cpg_initialize, cpg.cpg_finalize, lambda handle: must(cpg.cpg_join, handle, ref(name_of(group))))

    def leave(group, messages=0):
        Commands.send(group, messages, 64)
        must(cpg.cpg_leave, groups[group], ref(name_of(group)))

    def close(group):
        handle = groups.pop(group)
        del watched[next(d for d, (_, known, _) in watched.items() if known is handle)]
        must(cpg.cpg_finalize, handle)

    def send(group, count, length):
        """Answers the number of the last message."""
        for _ in range(count):
            body = os.urandom(length - 8)
            data = struct.pack('<II', sent.get(group, 0) + 1, zlib.crc32(body)) + body
            must(cpg.cpg_mcast_joined, groups[group], AGREED, ref(Piece(data, len(data))), 1)
            sent[group] = sent.get(group, 0) + 1
        return sent.get(group, 0)

    def stream(group, on):
        (streams.add if on else streams.discard)(group)
        return sent.get(group, 0)

    def members(group):
        def question(handle):
            found, count = (Address * 384)(), C.c_int(384)
            must(cpg.cpg_membership_get, handle, ref(name_of(group)), found, ref(count))
            return [[a.node, a.pid] for a in found[:count.value]]
        return ask(cpg.cpg_initialize, cpg.cpg_finalize, question)

    def everybody():
        def question(handle):
            walk, one, found = u64(), Listed(), []
            must(cpg.cpg_iteration_initialize, handle, 3, None, ref(walk))
            while patiently(cpg.cpg_iteration_next, walk, ref(one)) == OK:
                found.append([text_of(one.group), one.node, one.pid])
            must(cpg.cpg_iteration_finalize, walk)
            return sorted(found)
        return ask(cpg.cpg_initialize, cpg.cpg_finalize, question)

    def local():
        first, second = u32(), u32()
        ask(cpg.cpg_initialize, cpg.cpg_finalize, lambda handle: must(cpg.cpg_local_get, handle, ref(first)))
        ask(cfg.corosync_cfg_initialize, cfg.corosync_cfg_finalize, lambda handle: must(cfg.corosync_cfg_local_get, handle, ref(second)))
        return [first.value, second.value]

    def track():
        kind = u32()
        handle = connect(quorum.quorum_model_initialize, 1, ref(QuorumModel(1, on_verdict, on_nodes)), ref(kind), None)
        watch('quorum', handle, quorum.quorum_fd_get, quorum.quorum_dispatch)
        must(quorum.quorum_trackstart, handle, TRACK_CHANGES)
        watch('cfg', connect(cfg.corosync_cfg_initialize, ref(C.c_void_p())), cfg.corosync_cfg_fd_get, cfg.corosync_cfg_dispatch)
        return kind.value

    def quorate():
        handle, verdict = connect(quorum.quorum_initialize, None, ref(u32())), C.c_int()
        must(quorum.quorum_getquorate, handle, ref(verdict))
        quorum.quorum_finalize(handle)
        return verdict.value

    def votes():
        info = Votes()
        ask(votequorum.votequorum_initialize, votequorum.votequorum_finalize,
            lambda handle: must(votequorum.votequorum_getinfo, handle, 0, ref(info)))
        return {f: getattr(info, f) for f in ('node', 'votes', 'expected', 'total', 'quorum', 'flags')}

    def addresses(node):
        found, count = (NodeAddress * 8)(), C.c_int()
        ask(cfg.corosync_cfg_initialize, cfg.corosync_cfg_finalize,
            lambda handle: must(cfg.corosync_cfg_get_node_addrs, handle, node, size(8), ref(count), found))
        return [socket.inet_ntoa(bytes(a.address[4:8])) if a.length == 16 and a.address[0] == socket.AF_INET else '?'
                for a in found[:count.value]]

    def expel(node):
        ask(cfg.corosync_cfg_initialize, cfg.corosync_cfg_finalize,
            lambda handle: must(cfg.corosync_cfg_kill_node, handle, node, b'referee'))

    def key(key, kind):
        def question(handle):
            value = NUMBERS.get(kind, C.c_char_p)()
            must(getattr(cmap, 'cmap_get_string' if kind == 'text' else f'cmap_get_uint{kind[1:]}'), handle, key.encode(), ref(value))
            return value.value.decode() if kind == 'text' else value.value
        return ask(cmap.cmap_initialize, cmap.cmap_finalize, question)

    def keys(prefix):
        def question(handle):
            walk, key, found = u64(), C.create_string_buffer(256), []
            must(cmap.cmap_iter_init, handle, prefix.encode(), ref(walk))
            while patiently(cmap.cmap_iter_next, handle, walk, key, None, None) == OK:
                found.append(key.value.decode())
            must(cmap.cmap_iter_finalize, handle, walk)
            return found
        return ask(cmap.cmap_initialize, cmap.cmap_finalize, question)


def obey(line):
    command, *arguments = json.loads(line)
    try:
        say(answer=getattr(Commands, command)(*arguments))
    except Refused as error:
        say(answer=f'error: {error}')
    except KeyError:
        say(answer='error: no connection')


def main():
    pending, due = b'', 0
    while True:
        poll = select.poll()
        for descriptor in (0, *watched):
            poll.register(descriptor, select.POLLIN)
        for descriptor, happened in poll.poll(10 if streams else None):
            if descriptor == 0:
                if not (more := os.read(0, 4096)):
                    return
                *lines, pending = (pending + more).split(b'\n')
                for line in lines:
                    obey(line)
                break
            what, handle, dispatch = watched[descriptor]
            if dispatch(handle, DISPATCH_ALL) != OK or happened & ~select.POLLIN:
                del watched[descriptor]
                streams.clear()
                say(event='ended', service=what)
        if time.monotonic() >= due:
            due = time.monotonic() + 0.01
            for group in list(streams):
                try:
                    Commands.send(group, 1, 200)
                except (Refused, KeyError):
                    streams.discard(group)


if __name__ == '__main__':
    sys.exit(main())
