CC = python-zig cc -target wasm32-wasi
CFLAGS = -std=gnu23 -O2 -Wall
# Optional exports: -DWITH_FEEDBACK, -DWITH_ARRIVALS.
EXPORTS =

# Without a size for its stack each instance would take 16 MiB more.
hot-pods.wasm: Makefile plugin.c schema.json generator.c generator.h
	$(CC) $(CFLAGS) $(EXPORTS) -mexec-model=reactor -s -Wl,-z,stack-size=65536 plugin.c generator.c -o core.wasm
	kperf-host plugin component core.wasm --output $@
