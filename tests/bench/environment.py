"""What the Python benchmarks share. Importing it makes the modules of the peers lab importable."""
import os
import sys
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
sys.path.append(str(REPOSITORY / 'tests/support/peers'))


def executable() -> Path:
    """The executable under test. A relative path in $CRM starts at the repository's root."""
    path = REPOSITORY / os.environ.get('CRM', '')
    if not path.is_file() or not os.access(path, os.X_OK):
        sys.exit('error: CRM does not name an executable; run "cargo xtask bench NAME", which builds one and sets it')
    return path.resolve()
