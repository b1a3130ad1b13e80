# Targets for the npm workspace, included by the top-level Makefile. They need Node.js 26 or later.

WEB_MODULES := web/node_modules/.package-lock.json
WEB_SCHEMA  := web/client/src/gen
WEB_ASSETS  := node/live/internal/console/dist
WEB_BUILD   := npm --prefix web run --silent build --workspace console -- --outDir

.PHONY: bin/bench-node.mjs bin/handler-worker bin/pubsub-worker bin/share-worker web web-current web-lint web-node web-test

# Fails if Node.js is missing or too old for web/.
web-node:
	@sh tools/toolchains.sh node

$(WEB_MODULES): web/package-lock.json | web-node
	cd web && npm ci --ignore-scripts

web: $(WEB_MODULES) ## regenerate the TypeScript schema and the console's embedded assets
	sh tools/generate.sh typescript "$(CURDIR)/$(WEB_SCHEMA)"
	$(WEB_BUILD) "$(CURDIR)/$(WEB_ASSETS)"

# Fails if make web would change a file.
web-current: $(WEB_MODULES)
	@out=$$(mktemp -d) && trap 'rm -rf "$$out"' EXIT && \
		sh tools/generate.sh typescript "$$out/schema" && $(WEB_BUILD) "$$out/assets" && \
		{ diff -rq "$$out/schema" $(WEB_SCHEMA) && diff -rq "$$out/assets" $(WEB_ASSETS) || \
			{ echo 'generated files are out of date; run make web' >&2; exit 1; }; }

web-lint: $(WEB_MODULES) ## run Prettier, ESLint and tsc on web/
	cd web && npm run lint && npm run typecheck

# The client's tests keep less than a core busy, so two files run at once. The others keep a browser busy.
web-test: setup build build-releases $(WEB_MODULES) ## run the tests in web/, with Chromium and real nodes: SLICE=3
	sh web/testing/setup-integration.sh
	cd web && npm test -- --workers 2 client/test/
	skipped=client/test/$(if $(SLICE),'|'$$(sh tools/slices.sh skipped-web $(SLICE))) && \
		cd web && npm test -- --pass-with-no-tests --grep-invert "$$skipped"

# The Node.js clients of bench/suite.
bin/bench-node.mjs: $(WEB_MODULES)
	web/node_modules/.bin/rolldown web/bench/src/main.ts -p node -o $@

# The workers of tools/handlertest, which builds them itself. Another run of it may be starting the script.
bin/handler-worker: $(WEB_MODULES)
	web/node_modules/.bin/rolldown web/testing/worker.ts -p node -o $@-$$$$.mjs && mv $@-$$$$.mjs $@.mjs
	$(GO) build -o $@ ./tools/handlertest/worker

bin/pubsub-worker:
	$(GO) build -C tools/pubsubtest -o "$(CURDIR)/$@" ./worker

bin/share-worker:
	$(GO) build -C tools/kafkaclients -o "$(CURDIR)/$@" ./worker

bin/handler-worker-v%: | $(WEB_MODULES)
	sh tools/release.sh worker $*

include web/playground/playground.mk
