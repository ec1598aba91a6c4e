version: 1
specs:
  - requests:
      - {shares: 1, plugin: quorum-list}
      - {shares: 2, plugin: ./mine.wasm, config: {list: [1, 2.5, {deep: null}], text: "x", big: 9007199254740993}}
      - {shares: 3, plugin: minimal.yaml}
