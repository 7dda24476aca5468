"""Errors know the place in a file that they are about."""

from provision.errors import Location


def test_a_location_is_parsed_from_its_text() -> None:
    assert Location.parse("a:b.yml:3:4") == Location("a:b.yml", 3, 4)
    assert Location.parse("site.yml") == Location("site.yml")
