"""The harness of the system tests. See ../README.md."""

from .clients import GAP, Client, Conflicts, WebClient
from .cluster import (
    DEFAULT_TOKEN,
    INSTANT_OUTLET,
    LAYOUTS,
    Cluster,
    Crm,
    CrmOnCorosync,
    Fencing,
    Layout,
    Pacemaker,
    corosync_conf,
    join_command,
)
from .copies import booted_copy
from .guests import GUEST_DEADLINE, GuestLab
from .inbox import Inbox, Message
from .machines import (
    DEADLINE,
    HOSTS,
    TOKEN,
    VIP,
    Host,
    Lab,
    Result,
    on_each,
    wait_until,
)
from .packages import CURRENT, FOR_COROSYNC, OLD, REPOSITORY, Package
from .shared import LabTest
from .writer import Writer

__all__ = ["CURRENT", "DEADLINE", "DEFAULT_TOKEN", "FOR_COROSYNC", "GAP", "GUEST_DEADLINE", "HOSTS", "INSTANT_OUTLET", "LAYOUTS", "OLD", "REPOSITORY", "TOKEN", "VIP", "Client", "Cluster", "Conflicts", "Crm", "CrmOnCorosync", "Fencing", "GuestLab", "Host", "Inbox", "Lab", "LabTest", "Layout", "Message", "Pacemaker", "Package", "Result", "WebClient", "Writer", "booted_copy", "corosync_conf", "join_command", "on_each", "wait_until"]
