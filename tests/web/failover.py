"""Drives the demo's cluster with the generated client. Usage: failover.py API-URL DEMO-LOGIN-LINK"""

import os
import sys
import tarfile
import time
from typing import Any

from crm_client import AuthenticatedClient, Client, models
from crm_client.api.default import (
    delete_configuration_resources_id,
    get_configuration_resources_id,
    get_incidents_id,
    get_incidents_id_markdown,
    get_overview,
    get_resources,
    patch_configuration_nodes_id,
    post_actions,
    post_apply,
    post_demo,
    post_report,
    post_session,
    put_configuration_resources_id,
)

api = AuthenticatedClient(base_url=sys.argv[1], token=os.environ["TOKEN"])


def succeeded(answer: Any) -> Any:
    assert answer is not None and not isinstance(answer, models.Failure), answer
    return answer


def nodes(name: str) -> list[str]:
    rows = succeeded(get_resources.sync(client=api))
    return [place.node for row in rows if row.name == name for place in row.places]


def act(action: str, target: str, **more: str) -> None:
    revision = succeeded(get_overview.sync(client=api)).revision
    request = models.ActionRequest(models.ActionName(action), target=target, revision=revision, wait=True, **more)
    succeeded(post_actions.sync(client=api, body=request))


def put(resource: Any, **options: bool) -> Any:
    return succeeded(put_configuration_resources_id.sync("job", client=api, body=resource, **options))


def set_standby(node: str, value: str | None) -> None:
    patch = models.MergePatch.from_dict({"attributes": {"standby": value}})
    assert succeeded(patch_configuration_nodes_id.sync(node, client=api, body=patch, wait=True)).changed


def crash(node: str) -> None:
    origin, link = sys.argv[2].split("/#login=")
    demo = Client(base_url=origin)
    session = succeeded(post_session.sync(client=demo, body=models.LoginRequest(link=link)))
    demo.get_httpx_client().headers["X-CSRF-Token"] = session.csrf
    succeeded(post_demo.sync(client=demo, body=models.FaultRequest.from_dict({"node": node, "fault": "crash"})))


job = models.Primitive(kind=models.PrimitiveKind.PRIMITIVE, agent="ocf:crm:Dummy")
assert put(job, dry_run=True).changed and nodes("job") == []
assert put(job, wait=True).changed and len(nodes("job")) == 1
assert not put(succeeded(get_configuration_resources_id.sync("job", client=api))).changed
assert delete_configuration_resources_id.sync("job", client=api).code == models.ErrorCode.IN_USE

# A manual stop outlasts a deployment.
act("stop", "job")
assert nodes("job") == [] and put(job).holds == ["target-role=Stopped of job"]
act("start", "job")
act("move", "job", node="node1")
assert nodes("job") == ["node1"]

# A planned switchover.
placement = models.ApplyRequest(text="location second job 50: node2")
for expected in (True, False):
    assert succeeded(post_apply.sync(client=api, body=placement, wait=True)).changed == expected
set_standby("node1", "on")
assert nodes("job") == ["node2"]
set_standby("node1", None)

# A service that can run nowhere is taken back.
nowhere = models.ApplyRequest(text="primitive lost ocf:crm:Dummy\nlocation never lost rule -inf: defined #uname")
nowhere.rollback_on_failure = "5m"
assert post_apply.sync(client=api, body=nowhere).code == models.ErrorCode.ROLLED_BACK
assert get_configuration_resources_id.sync("lost", client=api).code == models.ErrorCode.NOT_FOUND

# A failover.
crash("node2")
deadline = time.monotonic() + 300
while True:
    states = get_resources.sync(client=api)
    rows = [] if isinstance(states, models.Failure) else [row for row in states if row.name == "job"]
    if any([place.node for place in row.places] in (["node1"], ["node3"]) for row in rows):
        break
    assert time.monotonic() < deadline, states
    time.sleep(0.5)

incident = succeeded(get_incidents_id.sync("last", client=api))
assert incident.cause.node == "node2", incident
assert incident.id in succeeded(get_incidents_id_markdown.sync(incident.id, client=api))
report = succeeded(post_report.sync(client=api, body=models.ReportRequest(since_ms=incident.began_ms)))
with tarfile.open(fileobj=report.payload) as archive:
    recorders = {name.split("/")[-2] for name in archive.getnames() if name.endswith("/events.jsonl")}
assert {"node1", "node3"} <= recorders, recorders
