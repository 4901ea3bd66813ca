"""Lets the scenes of a file share their guests."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

import pytest
from lab import GuestLab


class SharedGuests(ExitStack):
    def __init__(self, session: pytest.Session) -> None:
        super().__init__()
        self.session = session
        self.key: object = None
        self.prepared: Any = None

    @contextmanager
    def scene(self, set_up: Callable[[GuestLab], Any], count: int = 2, check: Callable[[Any], object] | None = None, **options: Any) -> Iterator[Any]:
        """Yields what `set_up` has returned, and checks it after a scene that has passed. A failure leads to new guests."""
        failures = self.session.testsfailed
        key = (set_up, count, failures)
        if key != self.key:
            self.close()
            self.prepared = set_up(self.enter_context(GuestLab(count, **options)))
            self.key = key

        yield self.prepared

        if check and self.session.testsfailed == failures:
            check(self.prepared)


@pytest.fixture(scope="module")
def shared(request: pytest.FixtureRequest) -> Iterator[SharedGuests]:
    with SharedGuests(request.session) as guests:
        yield guests
