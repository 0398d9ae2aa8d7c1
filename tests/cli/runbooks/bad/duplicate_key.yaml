title: First
title: Second
steps:
  - {id: a, do: {wait: {}}}
