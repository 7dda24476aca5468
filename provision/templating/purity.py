"""List the filters, tests and lookups whose results can be kept, or computed early.

Everything that is not listed here may vary, read anything and write anything. That includes all
plugins, and functions that are added to provision later.
"""

import enum
from collections.abc import Callable


class Purity(enum.Enum):
    """What the result of a function depends on."""

    PURE = "only its arguments"
    READS_CONTROLLER = "its arguments and the controller's files, which it does not change"
    UNKNOWN = "anything"


def _names(text: str, collection: str = "") -> frozenset[str]:
    return frozenset(collection + name for name in text.split())


_ADDRESS_FILTERS = """
    cidr_merge hwaddr ip4_hex ipaddr ipcut ipmath ipsubnet ipv4 ipv6 ipwrap macaddr
    network_in_network network_in_usable next_nth_usable nthhost previous_nth_usable
    reduce_on_network
"""
_PURE_FILTERS = (
    _names("""
        abs attr b64decode b64encode basename batch bool capitalize center checksum combinations
        combine comment commonpath count d default dict2items dictsort difference dirname e escape
        extract filesizeformat first flatten float forceescape format from_json from_yaml
        from_yaml_all groupby hash human_readable human_to_bytes indent int intersect items
        items2dict join json_query last length list log lower mandatory map max md5 min normpath
        path_join permutations pow pprint product quote regex_escape regex_findall regex_replace
        regex_search reject rejectattr rekey_on_member relpath replace reverse root round safe
        select selectattr sha1 slice sort split splitext string striptags subelements sum
        symmetric_difference ternary title to_datetime to_json to_nice_json to_nice_yaml to_uuid
        to_yaml tojson trim truncate type_debug union unique unvault upper urldecode urlencode
        urlize urlsplit version version_compare win_basename win_dirname win_splitdrive wordcount
        wordwrap xmlattr zip zip_longest
    """)
    | _names(_ADDRESS_FILTERS)
    | _names(_ADDRESS_FILTERS, "ansible.utils.")
    | _names(
        """
        counter crc32 dict dict_kv from_csv groupby_as_dict json_query keep_keys lists_difference
        lists_intersect lists_mergeby lists_symmetric_difference lists_union remove_keys
        replace_keys version_sort
        """,
        "community.general.",
    )
)
_PURE_TESTS = _names("""
    != < <= == > >= abs all any boolean callable change changed contains defined divisibleby eq
    equalto escaped even failed failure false falsy filter finished float ge greaterthan gt in
    integer is_abs isnan issubset issuperset iterable le lessthan lower lt mapping match nan ne none
    number odd reachable regex sameas search sequence skip skipped started string subset succeeded
    success successful superset test timedout true truthy undefined unreachable upper uri url urn
    vault_encrypted version version_compare
""") | _names(
    "in_any_network in_network in_one_network ip ip_address ipv4 ipv4_address ipv6 ipv6_address",
    "ansible.utils.",
)
_PURE = {"filter": _PURE_FILTERS, "test": _PURE_TESTS, "lookup": frozenset[str]()}
_READING = {
    "filter": _names("expanduser expandvars fileglob realpath"),
    "test": _names("""
        directory exists file is_dir is_file is_link is_mount is_same_file link link_exists mount
        same_file vaulted_file
    """),
    "lookup": _names("env file fileglob"),
}


class Replacements:
    """Tells which of provision's functions the user's plugins replace.

    Attributes:
        exists: Receives a kind and a name. ``provision.templating.plugins`` sets it.
    """

    def __init__(self) -> None:
        self.exists: Callable[[str, str], bool] = lambda kind, name: False


REPLACEMENTS = Replacements()


def purity_of(kind: str, name: str) -> Purity:
    """Return what the result of a ``filter``, ``test`` or ``lookup`` depends on."""
    name = name.removeprefix("ansible.legacy.")
    if REPLACEMENTS.exists(kind, name):
        return Purity.UNKNOWN
    name = name.removeprefix("ansible.builtin.")
    if name in _PURE[kind]:
        return Purity.PURE
    return Purity.READS_CONTROLLER if name in _READING[kind] else Purity.UNKNOWN
