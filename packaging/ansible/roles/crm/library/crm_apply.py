"""An Ansible module that runs 'crm apply' on files of the control machine."""

import json
import tempfile
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

DOCUMENTATION = """
module: crm_apply
short_description: Make the cluster's configuration match files
description: Runs C(crm apply). Supports check mode and diff mode; secrets are masked in the difference.
options:
  names: {description: The names of the files in messages., type: list, elements: str, required: true}
  contents: {description: Their contents., type: list, elements: str, required: true}
  secrets: {description: Environment variables to which the files refer., type: dict, default: {}}
  options: {description: Options of C(crm apply)., type: list, elements: str, default: []}
"""

# The exit status of a dry run that has found a difference.
DRIFT = 3


def describe(line: str) -> str:
    """Turns a line of crm's standard error into text."""
    try:
        message = json.loads(line)
    except ValueError:
        return line
    place = f"{message['file']}:{message.get('line')}: " if message.get("file") else ""
    advice = f" ({message['help']})" if message.get("help") else ""
    return f"{place}{message['severity']}: {message['message']}{advice}"


def main() -> None:
    module = AnsibleModule(
        argument_spec={
            "names": {"type": "list", "elements": "str", "required": True},
            "contents": {"type": "list", "elements": "str", "required": True},
            "secrets": {"type": "dict", "default": {}, "no_log": True},
            "options": {"type": "list", "elements": "str", "default": []},
        },
        supports_check_mode=True,
        # Keeps the files, which may contain passwords, out of the host's journal.
        no_log=True,
    )
    names = module.params["names"]
    if len(set(names)) != len(names):
        module.fail_json(msg=f"the files must have different names: {', '.join(names)}")
    command = [module.get_bin_path("crm", required=True), "--json", "apply", *module.params["options"]]
    if module.check_mode:
        command.append("--dry-run")
    environment = {name: str(value) for name, value in module.params["secrets"].items()}
    with tempfile.TemporaryDirectory() as directory:
        for name, content in zip(names, module.params["contents"]):
            Path(directory, name).write_text(content + "\n", encoding="utf-8")
        status, stdout, stderr = module.run_command([*command, *names], cwd=directory, environ_update=environment)
    messages = [describe(line) for line in stderr.splitlines()]
    if status not in (0, DRIFT):
        module.fail_json(msg="\n".join(messages), rc=status)
    result = json.loads(stdout)
    diff = {side: "".join(f"{change[side]}\n" for change in result["changes"] if change.get(side)) for side in ("before", "after")}
    module.exit_json(diff=diff, messages=messages, **result)


if __name__ == "__main__":
    main()
