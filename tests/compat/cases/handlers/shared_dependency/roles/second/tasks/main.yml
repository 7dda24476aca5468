- command: "true"
  notify: [reload, restart second, changed]
- meta: flush_handlers
