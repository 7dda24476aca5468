parent: second
