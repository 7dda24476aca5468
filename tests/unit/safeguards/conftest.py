from tests.simulator.fixtures import lab, repository, shop, third_driver, tools, unformed

__all__ = ["lab", "repository", "shop", "third_driver", "tools", "unformed"]
