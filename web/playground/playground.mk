# Targets for the simulator playground, included by web.mk.

PLAYGROUND_WASM := web/playground/wasm

.PHONY: playground playground-build

playground: playground-build ## serve the simulator playground at http://127.0.0.1:7079; PORT=N changes the port
	cd web/playground && npm run preview $(if $(PORT),-- --port $(PORT))

playground-build: $(WEB_MODULES) ### build the playground as static files in web/playground/dist
	GOOS=js GOARCH=wasm $(GO) build -ldflags='-s -w' -o $(PLAYGROUND_WASM)/dist/simulator.wasm ./$(PLAYGROUND_WASM)
	cp -f "$$($(GO) env GOROOT)/lib/wasm/wasm_exec.js" $(PLAYGROUND_WASM)/dist/
	cd web/playground && npm run build

SKIPS_PLAYGROUND := $(if $(SLICE),$(findstring playground/,$(shell sh tools/slices.sh skipped-web $(SLICE))))

web-test: $(if $(SKIPS_PLAYGROUND),,playground-build)
