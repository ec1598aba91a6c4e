WORLD = generator
WIT = $(wildcard wit/*.wit wit/deps/*/*.wit)

.DELETE_ON_ERROR:
.PHONY: check test

hot-pods.wasm: Makefile $(filter-out test_%,$(wildcard *.py)) $(WIT)
	componentize-py --wit-path wit --world $(WORLD) componentize plugin --output $@
	kperf-host plugin component $@ --output $@

check: .types
	MYPYPATH=.types mypy --strict --follow-imports silent *.py

test: .types
	PYTHONPATH=.types python3 -m unittest

# The bindings that plugin.py imports, for mypy, editors and unit tests.
.types: Makefile $(WIT)
	rm -rf $@
	componentize-py --wit-path wit --world $(WORLD) bindings $@
