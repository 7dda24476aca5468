instance: default
