dependencies: [{role: app, instance: "{{ given | default('dependency') }}"}]
