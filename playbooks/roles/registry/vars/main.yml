---
registry_templates: "{{ role_path }}/templates"
