import pytest

from provision import hostport


@pytest.mark.parametrize(
    ("host", "text"),
    [("10.0.0.1", "10.0.0.1:80"), ("web.example", "web.example:80"), ("fd00::1", "[fd00::1]:80")],
)
def test_split_undoes_join(host, text):
    assert hostport.join(host, 80) == text
    assert hostport.split(text) == (host, "80")


@pytest.mark.parametrize("text", ["fd00::1", "[fd00::1]"])
def test_the_last_group_of_an_ipv6_address_is_no_port(text):
    assert hostport.split(text) == ("fd00::1", "")
    assert hostport.join(text, 80) == "[fd00::1]:80"
