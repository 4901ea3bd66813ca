"""Which trials exist, their names, and how a seed draws them."""

import itertools
import random
import re
from dataclasses import dataclass

from lab import Lab

from .ailments import AILMENTS
from .clusters import LAYOUTS
from .failures import FAILURES
from .service import Service
from .services import DebianMariadb, Mariadb, Nginx
from .stacks import Drbd, Ipvs

SERVICES: dict[str, type[Service]] = {"nginx": Nginx, "mariadb": Mariadb, "debian-mariadb": DebianMariadb, "drbd": Drbd, "ipvs": Ipvs}
# The node that serves when the trial begins, and another one.
ROLES = ("active", "standby")


@dataclass(frozen=True)
class Plan:
    layout: str
    service: str
    ailment: str
    ailing: str
    failure: str
    failing: str

    def __str__(self) -> str:
        ailment = self.ailment if self.ailment == "none" else f"{self.ailment}@{self.ailing}"
        return f"{self.layout}/{self.service}/{ailment}/{self.failure}@{self.failing}"

    def is_possible(self) -> bool:
        service = SERVICES[self.service]
        return (
            AILMENTS[self.ailment].applies(LAYOUTS[self.layout], service)
            and (service.lab_type is Lab or self.layout == "pair")
            and (self.failure != "killed-service" or (self.failing == "active" and service.program is not None))
        )

    def weight(self) -> int:
        """Favors failures that need a failover, and the control without an ailment. nginx weighs as much as both MariaDB agents."""
        return (3 if self.failing == "active" else 1) * (3 if self.ailment == "none" else 1) * (2 if self.service == "nginx" else 1)


def all_plans() -> dict[str, Plan]:
    plans = itertools.starmap(Plan, itertools.product(LAYOUTS, SERVICES, AILMENTS, ROLES, FAILURES, ROLES))
    return {str(plan): plan for plan in plans if plan.is_possible()}


def draw(seed: int, count: int, pattern: str = "") -> list[Plan]:
    """Draws different trials whose names match. Each has its own random rank, so a new ailment does not reshuffle the others."""
    matching = [plan for name, plan in all_plans().items() if re.search(pattern, name)]
    return sorted(matching, key=lambda plan: random.Random(f"{seed}/{plan}").expovariate(plan.weight()))[:count]
