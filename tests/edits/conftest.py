from tests.simulator.fixtures import tools, unformed

__all__ = ["tools", "unformed"]
