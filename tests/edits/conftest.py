from tests.unit.safeguards.conftest import tools, unformed

__all__ = ["tools", "unformed"]
