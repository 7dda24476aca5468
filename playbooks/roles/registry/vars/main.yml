---
registry_templates: "{{ role_path }}/templates"

# The prefix of the images' names.
registry_address: "{{ '[' ~ registry_host ~ ']' if ':' in registry_host else registry_host }}:{{ registry_port }}"
