"""The declaration of a cluster, the requests that change it, and its rules. No node is asked."""
