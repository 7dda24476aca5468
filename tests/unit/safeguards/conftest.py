from tests.simulator.fixtures import lab, repository, shop, tools, unformed

__all__ = ["lab", "repository", "shop", "tools", "unformed"]
