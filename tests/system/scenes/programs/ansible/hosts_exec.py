"""An Ansible connection to the lab's hosts, through 'hosts exec'."""

import shlex
import subprocess
from pathlib import Path
from typing import Any

from ansible.errors import AnsibleError
from ansible.plugins.connection import ConnectionBase

HOSTS = Path(__file__).resolve().parents[4] / "hosts/hosts"


class Connection(ConnectionBase):  # type: ignore[misc]
    transport = "hosts_exec"
    has_pipelining = True
    always_pipeline_modules = True

    def _connect(self) -> None:
        pass

    def close(self) -> None:
        pass

    def exec_command(self, cmd: str, in_data: bytes | None = None, **_: Any) -> tuple[int, bytes, bytes]:
        number = self._play_context.remote_addr.removeprefix("node")
        done = subprocess.run([HOSTS, "exec", number, cmd], input=in_data or b"", capture_output=True, check=False)
        return done.returncode, done.stdout, done.stderr

    def require(self, command: str, stdin: bytes = b"") -> bytes:
        status, stdout, stderr = self.exec_command(command, stdin)
        if status != 0:
            raise AnsibleError(f"'{command}' exited with {status}: {stderr!r}")
        return stdout

    def put_file(self, in_path: str, out_path: str) -> None:
        self.require(f"cat > {shlex.quote(out_path)}", Path(in_path).read_bytes())

    def fetch_file(self, in_path: str, out_path: str) -> None:
        Path(out_path).write_bytes(self.require(f"cat {shlex.quote(in_path)}"))
