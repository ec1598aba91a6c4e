CC = python-zig cc -target wasm32-wasi
CFLAGS = -std=gnu23 -O2 -Wall
# Optional exports: -DWITH_FEEDBACK, -DWITH_ARRIVALS.
EXPORTS =

# Set the stack size explicitly: the default adds 16 MiB to each instance.
hot-pods.wasm: Makefile plugin.c schema.json generator.c generator.h
	$(CC) $(CFLAGS) $(EXPORTS) -mexec-model=reactor -s -Wl,-z,stack-size=65536 plugin.c generator.c -o core.wasm
	kperf-host plugin component core.wasm --output $@

# The bindings assume 32-bit pointers only where they call the host, so their warnings do not apply to the tests.
.PHONY: test
test:
	python-zig cc -std=gnu23 -O2 -s -w $(EXPORTS) plugin_test.c generator.c -o plugin_test
	./plugin_test
