"""The pytest plugin, which gives tests the fixtures ``host`` and ``cluster``.

Every pytest run in an environment with provision loads this file, so it only declares options.
``session`` has the fixtures, and is imported if one of the options is given.
"""

import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("provision", "tests on a cluster of provision")
    group.addoption(
        "--provision-cluster",
        metavar="NAME",
        help="Provide the fixtures `host` and `cluster` for this existing cluster.",
    )
    group.addoption(
        "--provision-throwaway",
        action="store_true",
        help="Provide them for a new, bootstrapped cluster, and remove it at the end.",
    )
    group.addoption(
        "--provision-nodes",
        type=int,
        metavar="N",
        help="Number of nodes of the throwaway cluster. Default: as in provision.yaml, or 3.",
    )


def pytest_configure(config: pytest.Config) -> None:
    name, is_throwaway = config.option.provision_cluster, config.option.provision_throwaway
    if name is not None and is_throwaway:
        raise pytest.UsageError(
            "--provision-cluster and --provision-throwaway both select the cluster; omit one"
        )
    if config.option.provision_nodes is not None and not is_throwaway:
        raise pytest.UsageError(
            "--provision-nodes applies only to a new cluster; omit it, or use --provision-throwaway"
        )
    # `provision verify` has its own cluster, whatever PYTEST_ADDOPTS says.
    is_verify = config.pluginmanager.has_plugin("provision.verify.plugin")
    if (name is not None or is_throwaway) and not is_verify:
        # pytest reads all names of this module, which would resolve a lazy import.
        from provision.pytest_plugin import session  # noqa: PLC0415

        config.pluginmanager.register(session)
        config.pluginmanager.register(session.ClusterSession(), "provision-session")
