"""The options and fixtures of the system tests, and the report of a failure."""

import os
from collections.abc import Generator, Iterator
from typing import Any

import pytest
from lab import GuestLab, Lab


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("crm")
    group.addoption("--seed", type=int, default=1, help="for drawn stories and routine actions (default: 1)")
    group.addoption("--stories", type=int, metavar="COUNT", help="draw this many stories, instead of playing the listed ones")
    group.addoption("--match", default="", metavar="REGEX", help="draw or play only stories whose text matches")
    group.addoption("--story", action="append", metavar="TEXT", help="play this story; can be repeated")


@pytest.fixture
def hosts() -> Iterator[Lab]:
    """Two new containers."""
    with Lab(2) as lab:
        yield lab


@pytest.fixture
def guests() -> Iterator[GuestLab]:
    """Two new virtual machines."""
    with GuestLab(2) as lab:
        yield lab


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport() -> Generator[None, Any, None]:
    report = (yield).get_result()
    if report.failed:
        report.sections += [("state of the lab", lab.diagnostics()) for lab in Lab.running]
    elif report.skipped and os.environ.get("CRM_NO_SKIPS") and not hasattr(report, "wasxfail"):
        report.outcome = "failed"
        report.longrepr = f"CRM_NO_SKIPS is set. {report.longrepr[2]}"
