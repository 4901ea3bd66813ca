"""The scenes of the live referee, each on a cluster with a fence device. See docs/design/corosync-engine.md."""
import runpy
from collections.abc import Callable

from config import FENCING, nvset
from stage import HERE, SCENES, Stage

Play = Callable[[Stage], None]

# These were recorded with a failed stop that blocks, which is the default only without fencing.
FAILED_STOPS = {"timeouts", "migration-steps"}
BLOCK = nvset("meta_attributes", "stops", "on-fail=block", rule='<op_expression id="stops-only" name="stop"/>')


def with_fencing(name: str, play: Play) -> Play:
    def fenced(s: Stage) -> None:
        if name in FAILED_STOPS:
            s.admin("cibadmin --create --scope op_defaults --xml-pipe", text=BLOCK)
        s.given(FENCING)
        play(s)

    fenced.__doc__ = play.__doc__
    return fenced


runpy.run_path(str(HERE / "scenes.py"))
SCENES.update({name: (with_fencing(name, play), hosts) for name, (play, hosts) in SCENES.items()})
