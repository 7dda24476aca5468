"""Variables are rendered once, and again only in child scopes that override them."""

from typing import Any

import pytest

from provision.located import trust
from provision.templating import Templar
from provision.templating.scope import Scope


class Counting(Templar):
    def __init__(self) -> None:
        super().__init__()
        self.rendered: list[str] = []

    def evaluate(self, text: str, scope: Scope, **options: Any) -> Any:
        self.rendered.append(str(text))
        return super().evaluate(text, scope, **options)


RAW = {
    "a": "{{ b }}-a",
    "b": "{{ c }}-b",
    "c": "c",
    "other": "{{ 1 + 1 }}",
    "d": {"x": "{{ item }}"},
}


def test_values_are_rendered_once() -> None:
    templar = Counting()
    scope = templar.scope(trust(RAW))
    assert [scope["a"], scope["a"], scope["b"]] == ["c-b-a", "c-b-a", "c-b"]
    assert templar.rendered == ["{{ b }}-a", "{{ c }}-b"]


def test_child_scopes_share_rendered_values() -> None:
    templar = Counting()
    scope = templar.scope(trust(RAW))
    for number in range(5):
        child = scope.child({"item": number})
        assert (child["a"], child["other"], child["d"]["x"]) == ("c-b-a", 2, number)
    assert templar.rendered.count("{{ b }}-a") == 1
    assert templar.rendered.count("{{ 1 + 1 }}") == 1
    assert templar.rendered.count("{{ item }}") == 5


def test_variables_use_names_that_a_child_scope_defines() -> None:
    scope = Templar().scope(trust(RAW))
    assert scope["a"] == "c-b-a"
    assert scope.child({"c": "z"}).child({"item": 1})["a"] == "z-b-a"
    assert scope["a"] == "c-b-a"


def test_scopes_are_mappings() -> None:
    scope = Templar().scope({"a": 1}).child(trust({"b": "{{ a }}", "a": 2}))
    assert dict(scope) == {"b": 2, "a": 2}
    assert "a" in scope
    assert "z" not in scope
    assert scope.get("z", 3) == 3
    with pytest.raises(KeyError):
        scope["z"]


def test_hostvars_are_rendered_on_use() -> None:
    templar = Counting()
    raw = trust({"v": "{{ w }}", "bad": "{{ nope }}"})
    others = {name: templar.scope({**raw, "w": name}) for name in ("h1", "h2")}
    scope = templar.scope({"hostvars": others})
    assert templar.render(trust("{{ hostvars['h1'].v }}{{ hostvars.h2['v'] }}"), scope) == "h1h2"
    assert templar.render(trust("{{ hostvars['h1'].bad | default('d') }}"), scope) == "d"
    assert "{{ nope }}" in templar.rendered


def test_lookups_run_at_each_use(monkeypatch: pytest.MonkeyPatch) -> None:
    raw = {"home": "{{ lookup('env', 'PROVISION_TEST') }}", "user": "{{ home }}"}
    scope = Templar().scope(trust(raw))
    monkeypatch.setenv("PROVISION_TEST", "1")
    assert scope["user"] == "1"
    monkeypatch.setenv("PROVISION_TEST", "2")
    assert scope["user"] == "2"
