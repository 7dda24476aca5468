- command: "true"
  notify: [reload, restart first, changed]
- meta: flush_handlers
