"""A lookup that reads one variable."""

from ansible.plugins.lookup import LookupBase


class LookupModule(LookupBase):
    def run(self, terms, variables=None, **options):
        return [f"https://{variables['domain']}/{term}" for term in terms]
