# The variables of all nodes. Files in group_vars/ and host_vars/ override them for some.
machine_cpus: 1
machine_memory: 1G
docker_log_max_size: 10m
