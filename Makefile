# Each target says in one line what it does; `make help` lists them.

SEED     ?= 1
SEEDS    ?= 1..2000
FUZZTIME ?= 20s
NODES    ?= 3
TIME     ?= 30s
SCENARIO ?= random
STARTS   ?= 1

# Seeds that `make test` sweeps, without the race detector and with it.
TEST_SEEDS ?= 1..100
RACE_SEEDS ?= 1..15

# Seeds over which every probe must have been hit.
PROBE_SEEDS ?= 1..2000

# Crashes at each step of a consumer that keeps its cursor in SQLite.
SQLSTORE_SEEDS ?= 1000

GO ?= go

.DEFAULT_GOAL := help
.PHONY: help setup build run demo test unit race check check-million vet house wasm lint format \
	compat compat-api compat-schema compat-names build-v1 test-integration \
	sim sweep probes scenarios bugs shrink chaos bench bench-peers sqlstore stampede bench-sim bench-go bench-disk generate generate-check fuzz fuzz-tape clean

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "%-17s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

setup: ## install what is missing on Debian (as root): chromium for the browser's test
	@sh tools/setup.sh

build: ## write bin/tapedeck and bin/tapedeck-sim
	$(GO) build -o bin/ ./cmd/tapedeck ./cmd/tapedeck-sim

run: build ## a cluster of NODES=3 in one process at 127.0.0.1:7070 and the ports after it, in memory
	bin/tapedeck dev --nodes $(NODES)

demo: build ## start a cluster and show publish, pull, ack and replay on it
	bin/tapedeck demo

test: setup vet race unit ## everything that must be green, in under ten minutes on two cores

unit: build ## TEST_SEEDS seeds of the simulator, and every test
	bin/tapedeck-sim sweep --seeds $(TEST_SEEDS)
	$(GO) test ./...

race: ## core, node, client and segments under the race detector, and RACE_SEEDS seeds
	$(GO) test -race ./core/... ./node/... ./client/...
	$(GO) test -race -run Straight ./disk/segment
	$(GO) build -race -o bin/tapedeck-sim-race ./cmd/tapedeck-sim
	bin/tapedeck-sim-race sweep --seeds $(RACE_SEEDS)

stampede: ## all 50 members of 200 partitions restart: moves and standstill of each, beside an eager assignor
	$(GO) test ./core/subscription -run 'TestStampede$$' -count 1 -v

check: vet format house ## what needs no running broker: vet, format, imports, purity, sizes, words, wasm

vet: ## go vet
	$(GO) vet ./...

format: ## fail if gofmt would change a file
	@files=$$(gofmt -l .) && test -z "$$files" || { echo "$$files"; exit 1; }

house: ## the rules about the tree itself (tools/house)
	$(GO) test ./tools/house

wasm: ## build what the simulator runs for a browser
	GOOS=js GOARCH=wasm $(GO) build ./core/... ./node ./sim/... ./checker/...

lint: ## run the pinned golangci-lint on the Go files added since release 1; PATHS=client limits it
	@commit=$$(sh tools/release.sh commit) && linter=$$(sh tools/tool.sh golangci-lint) && \
		$(GO) run ./tools/lint "$$linter" "$$commit" $(PATHS)

compat: compat-api compat-schema compat-names ## fail if a program written against release 1 would break

compat-api: ## compare the exported Go API with release 1 (apidiff)
	sh tools/release.sh api

compat-schema: ## compare the protobuf schema with release 1 (buf breaking; needs npm)
	sh tools/release.sh schema

compat-names: ## check the released flags, routes, metrics and scenario commands (also part of make test)
	$(GO) test -run '^TestReleased' ./cmd/tapedeck ./cmd/tapedeck-sim ./node/live ./scenarios

build-v1: bin/tapedeck-v1 ## build release 1 from the git history as bin/tapedeck-v1

bin/tapedeck-v1:
	sh tools/release.sh build

test-integration: setup build build-v1 ## run the slower tests and those that need other programs
	@GO='$(GO)' sh tools/integration.sh

sim: build ## run one seed of the simulator: SEED=1
	bin/tapedeck-sim run --seed $(SEED)

sweep: build ## run many seeds: SEEDS=1..2000
	bin/tapedeck-sim sweep --seeds $(SEEDS)

check-million: build ## judge a history of a million operations; prints time and memory
	@f=$$(mktemp) && bin/tapedeck-sim draw --operations 1000000 "$$f" && bin/tapedeck-sim check "$$f"; \
		exit=$$?; rm -f "$$f"; exit $$exit

probes: build ## fail if a point worth reaching stays cold over PROBE_SEEDS seeds
	bin/tapedeck-sim sweep --seeds $(PROBE_SEEDS) --no-cold

sqlstore: ## crash a consumer with an SQLite database at each step: SQLSTORE_SEEDS=1000 (fetches the driver)
	cd client/sqlstore/example && $(GO) vet ./... && $(GO) test -timeout 30m ./... -args -seeds $(SQLSTORE_SEEDS)

scenarios: ## replay the scenario files
	$(GO) test ./scenarios

bugs: build ## plant known bugs one by one and show that each is caught: STARTS=1; WRITE=1 writes docs/bugs.md; REPLAY=1 replays only what shows them
	bin/tapedeck-sim bugs --starts $(STARTS) $(if $(WRITE),--write docs/bugs.md) $(if $(REPLAY),--replay)

shrink: build ## make a failing seed into a scenario to read: SEED=1, or BUG=12 with that bug planted
	bin/tapedeck-sim shrink $(if $(BUG),--bug $(BUG),--seed $(SEED)) --steps

chaos: build $(if $(filter upgrade,$(SCENARIO)),build-v1) ## break real processes under load and judge what clients saw: TIME=30s NODES=3 SCENARIO=random
	$(GO) run ./tools/chaos -bin bin/tapedeck -time $(TIME) -nodes $(NODES) -scenario $(SCENARIO)

bench: build ## the standard table on three nodes of this machine, beside what it can do at all; QUICK=1 under a minute
	$(GO) build -o bin/ ./bench/physical ./bench/suite
	bin/suite $(if $(QUICK),--quick) $(if $(wildcard bin/bench-peers),--peers bin/bench-peers) $(BENCH)

bench-peers: ## the same with NATS JetStream in the same run, if its modules are to be had
	@if cd bench/peers && $(GO) build -o ../../bin/bench-peers .; then cd ../.. && $(MAKE) bench; \
		else echo 'NATS could not be built here (see above): the peers are skipped'; fi

bench-sim: build ## what the simulator costs: events per core-second on default seeds, and the multiple on a light load
	bin/tapedeck-sim bench

bench-go: ## Go benchmarks of the hot paths, with allocations
	$(GO) test -run '^$$' -bench . -benchmem ./core/... ./client/...

bench-disk: ## Go benchmarks of journal and segments on this disk
	$(GO) test -run '^$$' -bench . -benchmem ./disk/...

generate: ## write the code generated from api/ (needs npm)
	sh tools/generate.sh

generate-check: ## fail if the generated code is not what the schema gives (needs npm)
	sh tools/generate.sh check

fuzz: ## run each fuzz target for FUZZTIME=20s
	@GO='$(GO)' sh tools/fuzz.sh $(FUZZTIME)

fuzz-tape: ## search runs by tapes of decisions for TIME=30s, sweep blindly for as much CPU time, and compare
	$(GO) run ./tools/tapes -time $(TIME)

clean: ## remove bin/
	rm -rf bin
