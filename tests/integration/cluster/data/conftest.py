"""Create two nodes, a repository for backups and a client of the database for each file."""

from functools import partial

import pytest

from tests import database
from tests.integration.cluster.data.shop import NOTES, Shop, write_notes
from tests.integration.cluster.existing.servers import SMALL, command_line


@pytest.fixture(scope="module")
def shop(tmp_path_factory):
    folder = tmp_path_factory.mktemp("shop")
    shop = Shop(folder, command_line(folder).cluster)
    with pytest.MonkeyPatch.context() as environment:
        environment.setenv("RESTIC_REPOSITORY", str(folder / "backups"))
        environment.setenv("RESTIC_CACHE_DIR", str(folder / "cache"))
        environment.setenv("RESTIC_PASSWORD", "only for this scenario")
        try:
            shop("up --nodes 2", *SMALL)
            shop("bootstrap")
            shop.on(1, database.BUILD_IMAGE, timeout=600)
            shop("image push", database.IMAGE)
            yield shop
        finally:
            shop("down --yes", expect=None)


@pytest.fixture(scope="module")
def customer(shop):
    with database.Customer(
        partial(database.addresses, shop.state.parents[1], shop.cluster)
    ) as client:
        yield client


@pytest.fixture(scope="module")
def stacks(shop, customer):
    """Deploy the database with its home on the second node, and the notes on the first."""
    shop("node pause 1")
    shop.deploy("shop", database.compose())
    shop("node activate 1")
    write_notes(shop)
    shop("cluster home notes_app --node 1")
    shop.deploy("notes", NOTES)
    assert customer.check() == shop.node(2)
