"""Machines that use a disk over iSCSI, each with a session of its own, and the command line of sg_persist for them.

`initiator.py serve LIBRARY SOCKET PORTAL TARGET MACHINE...` keeps the sessions, as a kernel would. With
`initiator.py ask SOCKET MACHINE WORD...` one machine asks as sg_persist (with its options), sg_turs, or `write`.
"""

import ctypes
import socket
import sys

# tgt knows no order to preempt and abort at once. What is on its way may still be written there.
REGISTER_AND_IGNORE, RESERVE, PREEMPT = 6, 1, 4
WRITE_EXCLUSIVE_REGISTRANTS_ONLY = 5


class Order(ctypes.Structure):
    _fields_ = [("key", ctypes.c_uint64), ("other", ctypes.c_uint64), ("flags", ctypes.c_uint8 * 3)]


class Keys(ctypes.Structure):
    _fields_ = [("generation", ctypes.c_uint32), ("length", ctypes.c_uint32), ("count", ctypes.c_int)]


class Reservation(ctypes.Structure):
    _fields_ = [("generation", ctypes.c_uint32), ("length", ctypes.c_uint32), ("reserved", ctypes.c_int),
                ("key", ctypes.c_uint64), ("scope", ctypes.c_uint), ("type", ctypes.c_uint)]


class Machine:
    def __init__(self, library, portal, target, name):
        self.library = library
        self.session = ctypes.c_void_p(library.iscsi_create_context(f"iqn.2026-01.test:{name}".encode()))
        library.iscsi_set_targetname(self.session, target.encode())
        library.iscsi_set_session_type(self.session, 2)
        if library.iscsi_full_connect_sync(self.session, portal.encode(), 1):
            raise RuntimeError(library.iscsi_get_error(self.session).decode())

    def run(self, call, *words):
        # The first answer after somebody else's order only says that there was one.
        for _ in range(2):
            task = ctypes.c_void_p(call(self.session, 1, *words))
            status = ctypes.cast(task, ctypes.POINTER(ctypes.c_int))[0] if task else -1
            if status == 0:
                return task
        return None

    def asked(self, question, kind):
        task = self.run(self.library.iscsi_persistent_reserve_in_sync, question, 1024)
        found = task and ctypes.c_void_p(self.library.scsi_datain_unmarshall(task))
        return found and ctypes.cast(found, ctypes.POINTER(kind))

    def order(self, action, key, other):
        order = Order(int(key or "0", 16), int(other or "0", 16))
        kind = 0 if action == REGISTER_AND_IGNORE else WRITE_EXCLUSIVE_REGISTRANTS_ONLY
        return self.run(self.library.iscsi_persistent_reserve_out_sync, action, 0, kind, ctypes.byref(order))

    def answer(self, words):
        value = lambda name: words[words.index(name) + 1] if name in words else None
        if "write" in words:
            block = ctypes.create_string_buffer(512)
            return "" if self.run(self.library.iscsi_write10_sync, 0, block, 512, 512, 0, 0, 0, 0, 0) else None
        if "-k" in words:
            keys = self.asked(0, Keys)
            if not keys:
                return None
            first = ctypes.addressof(keys.contents) + 16
            keys = (ctypes.c_uint64 * keys.contents.count).from_address(first)
            return "  registered reservation keys follow:\n" + "".join(f"    {key:#x}\n" for key in keys)
        if "-r" in words:
            found = self.asked(1, Reservation)
            if not found:
                return None
            key = found.contents.key
            return f"  Reservation follows:\n    Key={key:#x}\n" if key else "  there is NO reservation held\n"
        for option, action in [("-I", REGISTER_AND_IGNORE), ("-R", RESERVE), ("-A", PREEMPT)]:
            if option in words:
                return "" if self.order(action, value("-K"), value("-S")) else None
        return ""


def serve(path, file, portal, target, *names):
    library = ctypes.CDLL(path)
    for name in ["iscsi_create_context", "iscsi_persistent_reserve_in_sync", "iscsi_persistent_reserve_out_sync",
                 "iscsi_write10_sync", "scsi_datain_unmarshall"]:
        getattr(library, name).restype = ctypes.c_void_p
    library.iscsi_get_error.restype = ctypes.c_char_p
    machines = {name: Machine(library, portal, target, name) for name in names}
    server = socket.socket(socket.AF_UNIX)
    server.bind(file)
    server.listen()
    while True:
        client, _ = server.accept()
        with client:
            name, *words = client.recv(4096).decode().split("\n")
            said = machines[name].answer(words)
            client.sendall(b"1reservation conflict\n" if said is None else b"0" + said.encode())


def ask(file, *words):
    client = socket.socket(socket.AF_UNIX)
    client.connect(file)
    client.sendall("\n".join(words).encode())
    said = client.makefile().read()
    print(said[1:], end="")
    return int(said[0])


if __name__ == "__main__":
    sys.exit({"serve": serve, "ask": ask}[sys.argv[1]](*sys.argv[2:]))
