limits: &a
  <<: *a
# error: 2:7: "*" begins an alias, and no anchor of this name ends before it; put a text in quotes
