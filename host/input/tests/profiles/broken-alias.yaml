version: 1
specs: *nowhere
