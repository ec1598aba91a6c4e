WORLD = generator

hot-pods.wasm: Makefile plugin.py $(wildcard wit/*.wit wit/deps/*/*.wit)
	componentize-py --wit-path wit --world $(WORLD) componentize plugin --output $@

# Generates the bindings that plugin.py imports, for mypy and editors, and type-checks the plugin.
.PHONY: check
check:
	rm -rf .types
	componentize-py --wit-path wit --world $(WORLD) bindings .types
	MYPYPATH=.types mypy --strict --follow-imports silent plugin.py
