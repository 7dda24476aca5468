- port: 80
  label: first
- label: second
