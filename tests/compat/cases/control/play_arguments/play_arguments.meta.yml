argument_specs:
  Deploy:
    options:
      number: {type: int, required: true}
  colors:
    options:
      color: {choices: [red, green]}
