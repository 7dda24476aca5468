import pytest
from hypothesis import given
from hypothesis import strategies as st

from provision.compose.interpolation import Variables
from provision.errors import DataError, Location

AT = Location("c.yml", 3, 5)


def fill(text, **values):
    return Variables(values, []).text(text, AT)


@pytest.mark.parametrize(
    ("text", "values", "expected"),
    [
        ("plain", {}, "plain"),
        ("$A/${A}", {"A": "x"}, "x/x"),
        ("$$A $${A}", {"A": "x"}, "$A ${A}"),
        ("$A_B", {"A_B": "y", "A": "x"}, "y"),
        ("${A:-d}", {}, "d"),
        ("${A:-d}", {"A": ""}, "d"),
        ("${A-d}", {"A": ""}, ""),
        ("${A-d}", {}, "d"),
        ("${A:-${B:-c}}", {"B": "b"}, "b"),
        ("${A:-${B:-c}}", {}, "c"),
        ("${A:-$2y$05$abc}", {"abc": "x"}, "$2y$05$abc"),
        ("${A:-$apr1$salt$hash}", {}, "$apr1$salt$hash"),
        ("${A:-$$2y$$05}", {}, "$2y$05"),
        ("${A:-$B/c}", {"B": "b"}, "b/c"),
        ("${A:+set}", {"A": "x"}, "set"),
        ("${A:+set}", {"A": ""}, ""),
        ("${A+set}", {"A": ""}, "set"),
        ("${A:?}", {"A": "x"}, "x"),
        ("http://${H:-[::1]}:80", {}, "http://[::1]:80"),
    ],
)
def test_variables_are_replaced(text, values, expected):
    assert fill(text, **values) == expected


@pytest.mark.parametrize(("text", "reason"), [("${A:?no tag}", "no tag"), ("${A?}", "no value")])
def test_a_required_variable_must_be_set(text, reason):
    with pytest.raises(DataError, match=f"variable A is required.*{reason}") as caught:
        fill(text)
    assert caught.value.at == AT


@pytest.mark.parametrize("text", ["$", "${", "${}", "${1}", "$1", "a$-b", "${A*}", "${A:-${B}"])
def test_malformed_variables_are_refused(text):
    with pytest.raises(DataError, match="does not start a variable") as caught:
        fill(text)
    assert "$$" in str(caught.value.hint)


def test_there_is_one_warning_per_variable_without_value():
    warnings: list[str] = []
    variables = Variables({}, warnings)
    assert variables.text("$A $A ${B-}", AT) == "  "
    assert len(warnings) == 1
    assert "A has no value" in warnings[0]


def test_a_default_that_docker_reads_differently_has_a_warning_without_its_text():
    warnings: list[str] = []
    assert Variables({}, warnings).text("${A:-pa$$word} ${B:-${C:-c}}", AT) == "pa$word c"
    (warning,) = warnings
    assert "default of A" in warning
    assert "word" not in warning


@given(st.text())
def test_any_text_is_accepted_or_refused(text):
    try:
        result = fill(text, A="x")
    except DataError as error:
        assert "$" in text
        assert error.at == AT
    else:
        assert "$" in text or result == text


@given(st.text(alphabet=st.characters(blacklist_characters="$")), st.text())
def test_a_default_replaces_an_empty_value(before, value):
    assert fill(before + "${A:-d}", A=value) == before + (value or "d")
