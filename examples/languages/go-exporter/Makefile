hot-pods.wasm: go.mod go.sum main.go $(wildcard */*)
	GOOS=wasip1 GOARCH=wasm go build -trimpath -buildmode=c-shared -ldflags='-s -w -checklinkname=0' -o core.wasm
	kperf-host plugin component core.wasm --output $@
