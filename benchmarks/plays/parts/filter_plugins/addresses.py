"""A filter that reads one variable of some hosts."""


def addresses(hostvars, names):
    return [hostvars[name]["ip"] for name in names]


class FilterModule:
    def filters(self):
        return {"addresses": addresses}
