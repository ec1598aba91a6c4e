# Optional exports: feedback, arrivals.
EXPORTS =

hot-pods.wasm: Makefile go.mod go.sum main.go $(wildcard */*)
	GOOS=wasip1 GOARCH=wasm go build -trimpath -tags '$(EXPORTS)' -buildmode=c-shared -ldflags='-s -w -checklinkname=0' -o core.wasm
	kperf-host plugin component core.wasm --output $@
