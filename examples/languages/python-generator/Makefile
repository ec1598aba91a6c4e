WORLD = generator

hot-pods.wasm: Makefile plugin.py $(wildcard wit/*.wit wit/deps/*/*.wit)
	componentize-py --wit-path wit --world $(WORLD) componentize plugin --output $@

# Writes the modules that plugin.py imports, for mypy and for editors.
.PHONY: check
check:
	rm -rf .types
	componentize-py --wit-path wit --world $(WORLD) bindings .types
	MYPYPATH=.types mypy --strict --follow-imports silent plugin.py
