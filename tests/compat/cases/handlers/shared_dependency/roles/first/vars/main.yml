parent: first
