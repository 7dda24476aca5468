"""Print the keywords, parameters and plugins of the ansible-core that runs this file, as JSON."""

import json
from importlib import import_module
from pathlib import Path

import ansible
import yaml
from ansible.plugins import loader
from ansible.utils.plugin_docs import get_docstring

ROOT = Path(ansible.__file__).parent
LEVELS = {
    "play": "play.Play",
    "role": "role.include.RoleInclude",
    "block": "block.Block",
    "task": "task.Task",
    "handler": "handler.Handler",
}


def keywords(place):
    module, _, name = place.rpartition(".")
    attributes = getattr(import_module(f"ansible.playbook.{module}"), name).fattributes
    return sorted({field.alias or name for name, field in attributes.items() if not field.private})


def parameters(file):
    documentation, *_ = get_docstring(filename=str(file), fragment_loader=loader.fragment_loader)
    options = (documentation or {}).get("options") or {}
    return [name for key, option in options.items() for name in (key, *option.get("aliases", ()))]


def functions(kind):
    names = []
    for file in ROOT.glob(f"plugins/{kind}/[a-z]*.py"):
        module = import_module(f"ansible.plugins.{kind}.{file.stem}")
        names += getattr(getattr(module, f"{kind.title()}Module")(), f"{kind}s")()
    return names


def setting_types():
    definitions = yaml.safe_load((ROOT / "config/base.yml").read_text()).values()
    return {
        f"{place['section']}.{place['key']}": definition.get("type", "string")
        for definition in definitions
        for place in definition.get("ini", ())
    }


loader.init_plugin_loader()
modules = [file for file in ROOT.glob("modules/[a-z]*.py") if file.stem != "async_wrapper"]
surface = {
    "keywords": {level: keywords(place) for level, place in LEVELS.items()},
    "modules": {file.stem: parameters(file) for file in modules},
    "settings": setting_types(),
    "filters": functions("filter"),
    "tests": functions("test"),
    "lookups": [file.stem for file in ROOT.glob("plugins/lookup/[a-z]*.py")],
}
print(json.dumps(surface))
