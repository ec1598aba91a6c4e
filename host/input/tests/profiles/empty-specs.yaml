version: 1
specs: []
