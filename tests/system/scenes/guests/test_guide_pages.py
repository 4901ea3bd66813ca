"""The pages whose commands the Rust suite `guide` leaves to this directory. These tests need no guests."""

from pathlib import Path

import pytest
from lab import REPOSITORY, Crm, Lab
from lab.guide import Guide, parse
from services.steps import locate, lose_power, peer, wait_for_output

FOLLOWED_BY = {
    "cluster-fs.md": ["test_cluster_fs.py"],
    "lvs.md": ["test_lvs_guide.py", "test_directors.py"],
    "mysql-drbd.md": ["test_drbd_guide.py", "test_drbd_wizard.py", "test_drbd_faults.py", "../../services/stacks.py"],
    "mysql-replication.md": ["test_guide_pages.py", "../hosts/test_replication_wizard.py"],
}


@pytest.mark.parametrize("page", FOLLOWED_BY)
def test_a_scene_names_each_section_with_commands(page: str) -> None:
    scenes = "".join((Path(__file__).parent / name).read_text() for name in FOLLOWED_BY[page])
    sections = (REPOSITORY / "docs/guide" / page).read_text().split("\n## ")
    titles = [section.partition("\n")[0] for section in sections if parse(section, {})]
    assert [title for title in titles if f'"{title}"' not in scenes] == []


def test_replication_fails_over_and_the_former_primary_follows(hosts: Lab) -> None:
    total_and_read_only = "mariadb -Ne 'select sum(thing), @@read_only + 0 from shop.sold'"
    cluster = Crm(hosts)
    cluster.form()
    Guide(cluster, "mysql-replication.md", {}).follow("The servers", "The cluster")

    first = locate(cluster, "rdb-ip")
    second = peer(first)
    first.run("mariadb -e 'create database shop; create table shop.sold as select 1 as thing'")
    wait_for_output(second, total_and_read_only, "1 1")

    lose_power(first)
    wait_for_output(second, total_and_read_only, "1 0")
    second.run("mariadb -e 'insert into shop.sold values (2)'")

    first.power_on()
    wait_for_output(first, total_and_read_only, "3 1")
