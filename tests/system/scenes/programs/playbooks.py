"""Runs Ansible against the hosts of a lab."""

import re
import subprocess
from pathlib import Path

from lab import Lab


def run_playbook(lab: Lab, directory: Path, *options: str, succeeds: bool = True, **variables: str) -> str:
    """Runs site.yml with the directory's inventory and further environment variables, and returns its output."""
    command = ["ansible-playbook", "-i", "inventory", "site.yml", "-c", "hosts_exec", *options]
    environment = {
        **lab.environment,
        **variables,
        "ANSIBLE_CONNECTION_PLUGINS": str(Path(__file__).with_name("ansible")),
        "ANSIBLE_HOME": str(lab.directory / "ansible"),
        "ANSIBLE_PYTHON_INTERPRETER": "/usr/bin/python3",
        "LC_ALL": "C.UTF-8",
    }

    result = subprocess.run(command, cwd=directory, env=environment, input="", capture_output=True, text=True, timeout=900, check=False)
    output = result.stdout + result.stderr
    assert (result.returncode == 0) == succeeds, output
    return output


def changed_hosts(output: str) -> tuple[str, ...]:
    return tuple(re.findall(r"^(\S+) +: ok=\d+ +changed=[1-9]", output, re.MULTILINE))
