# `make help` lists the targets that have ## and a description, and `make help ALL=1` also those with ###.

SEED     ?= 1
SEEDS    ?= 1..2000
FUZZTIME ?= 20s
NODES    ?= 3
TIME     ?= 30s
SCENARIO ?= random
STARTS   ?= 1

# Seeds that `make test` and `make race-seeds` sweep.
TEST_SEEDS ?= 1..20
RACE_SEEDS ?= 1..4

# Seeds of the reference model, the progress check and the contracts in `make sweep`.
SUITE_SEEDS ?= 1..12

# Seeds that must give the same run on amd64 and arm64.
ARM64_SEEDS ?= 1..8

# Seeds over which every probe must have been hit.
PROBE_SEEDS ?= 1..2000

# Crashes at each step of a consumer that keeps its cursor in SQLite.
SQLSTORE_SEEDS ?= 1000

# The tables of other systems that `make life` compares with.
BASELINES ?= $(wildcard tools/handlertest/testdata/life/*.json)

# What `make dist` builds, and where.
PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
DIST      ?= dist

# The cluster version of the last release.
LATEST := $(lastword $(shell cut -d ' ' -f 1 tools/released/releases.txt))

# The slice of the long tests (tools/slices.txt). If it is empty, all of them run.
SLICE ?= $(if $(filter 1,$(QUICK)),$(shell sh tools/slices.sh current))
OTHER_SLICES = $(if $(SLICE),$(shell sh tools/slices.sh skipped $(SLICE)))

GO ?= go

# Compiling takes most of the time of a first run. It is faster without debug information, and if the compiler and
# the linker collect garbage only near a memory limit. For a debugger, build with the go command.
export GOFLAGS := $(shell $(GO) env GOFLAGS) -gcflags=all=-dwarf=false -ldflags=-w \
	'-toolexec=env GOGC=off GOMEMLIMIT=768MiB'

# By default, a program with the race detector sleeps for a second before it exits.
export GORACE ?= atexit_sleep_ms=0

.DEFAULT_GOAL := help
.PHONY: $(shell sed -n 's/^\([a-z][a-z0-9-]*\):.*/\1/p' Makefile)

help: ## list the targets; ALL=1 adds the long tests and the measurements
	@awk -F ':.* ###? ' '/^[a-z0-9-]+:.* ##$(if $(ALL),#?) / { printf "%-19s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

setup: ## install Chromium and a C compiler for make test-integration (Debian, as root)
	@sh tools/setup.sh

build: ## build bin/tapedeck and bin/tapedeck-sim
	$(GO) build -o bin/ ./cmd/tapedeck ./cmd/tapedeck-sim

dist: ## build archives, .deb packages and checksums in dist/: PLATFORMS=linux/amd64
	@GO='$(GO)' sh tools/dist.sh '$(DIST)' $(PLATFORMS)

run: build ## run a temporary cluster of NODES=3 on 127.0.0.1:7070 and the following ports
	bin/tapedeck dev --nodes $(NODES)

# Downloads the modules while it compiles the Go runtime, which all other packages wait for.
download:
	@$(GO) build runtime & $(GO) list -deps ./cmd/tapedeck >/dev/null; wait

demo: download ## start a cluster, and demonstrate publish, pull, replay, tiered storage and failover
	$(GO) build -o bin/ ./cmd/tapedeck
	bin/tapedeck demo

SKIP_SLOW = -skip "^($$(. tools/slow-tests.sh && echo "$$slow_tests"))$$"
SLOW_PACKAGES = $$(. tools/slow-tests.sh && echo "$$slow_packages")
# The packages that race-concurrent tests. With RACED=1, make test leaves them to it. The client's tests wait longest,
# so they start first.
CONCURRENT = ./client/... ./node/live/... ./node/livetest

test: SKIP = $(SKIP_SLOW)
test: PACKAGES = $$($(GO) list -find ./... | grep -vxF "$$($(GO) list -find $(SLOW_PACKAGES) $(if $(RACED),$(CONCURRENT)))")
test: unit ## run the Go tests except the slowest, and simulate TEST_SEEDS

# The tests come first, because they keep every core busy while the packages compile.
unit: download ## run all Go tests that need no other program, and simulate TEST_SEEDS
	$(GO) test -p 3 -vet=off $(SKIP) $(or $(PACKAGES),./...)
	@$(MAKE) --no-print-directory sweep SEEDS=$(TEST_SEEDS)

race-concurrent: ## test node/live, client and segments with the race detector; QUICK=1 skips the slowest
	$(GO) test -race -vet=off $(if $(filter 1,$(QUICK)),$(SKIP_SLOW)) \
		$$($(GO) list $(CONCURRENT) $(if $(filter 1,$(QUICK)),| grep -v /authtest))
	$(GO) test -race -vet=off -run Straight ./disk/segment

race-seeds: ### simulate RACE_SEEDS with the race detector
	$(GO) build -race -o bin/tapedeck-sim-race ./cmd/tapedeck-sim
	bin/tapedeck-sim-race sweep --suite all --seeds $(RACE_SEEDS)

request-costs: ### check the cost of every request type at its full size (about three minutes; test-integration runs a smaller size)
	$(GO) test -tags integration -count 1 -timeout 30m -run '^TestIntegrationRequestCosts' ./node/live -args -cost.scale 1

stampede: ### measure rebalancing when 50 consumers of 200 partitions restart
	$(GO) test ./core/subscription -run 'TestStampede$$' -count 1 -v

aging: ### age three nodes by a year of a large user's churn, and by a week of ten times as much (virtual time); CYCLES=6 is a thousandth of it; OUTPUT=DIR saves heap profiles
	$(GO) test -tags integration -count 1 -timeout 2h -v -run '^TestIntegrationAging$(RUN)' ./node/live \
		-args -aging.cycles $(or $(CYCLES),1) $(if $(OUTPUT),-aging.output '$(abspath $(OUTPUT))' -test.memprofilerate 8192)

format: ## fail if gofmt would change a file
	@files=$$(find . -name node_modules -prune -o -name '*.go' -exec gofmt -l {} +) && test -z "$$files" || { echo "$$files"; exit 1; }

# Linting for another system compiles and analyzes all dependencies again. CI does that in the slice that builds for it.
UNLINTED = $(if $(findstring MacOS,$(OTHER_SLICES)),darwin) $(if $(findstring Wasm,$(OTHER_SLICES)),js)

lint: ## run the pinned golangci-lint with go vet's checks, and search for forbidden words; PATHS=client limits it
	@grep '^[^#]' tools/lint/words.txt | git grep -InE -f - -- $(or $(PATHS),.) ':!tools/lint/words.txt'; \
		test $$? = 1 || { echo 'lint: the search for tools/lint/words.txt has failed' >&2; exit 1; }
	@commit=$$(sh tools/release.sh commit 1) && linter=$$(sh tools/tool.sh golangci-lint) && \
		$(GO) run ./tools/lint -skip '$(strip $(UNLINTED))' "$$linter" "$$commit" $(PATHS)

compat: compat-api compat-schema ## fail if a program written against the last release would break
	$(GO) test -run '^TestReleased' ./cmd/tapedeck ./cmd/tapedeck-sim ./node/live ./scenarios

# Compares the public Go packages with the last release (tools/apicheck).
compat-api:
	sh tools/release.sh api

# Compares the protobuf schema with the last release (buf breaking; needs npm).
compat-schema:
	sh tools/release.sh schema

test-systemd: ### follow the deployment page on three emulated Debian machines (as root; about 15 minutes)
	@GO='$(GO)' bash tools/systemd.sh

test-chart: build build-releases ### run the Helm chart on Kubernetes' API server and controllers with real nodes (needs micromamba; five minutes); RUN=Shrink limits it; CHART=DIR tests another chart
	sh deploy/testdata/setup-kubernetes.sh
	$(GO) test -tags integration -count 1 -timeout 30m -v -run '^TestIntegrationChart$$/($(RUN))' ./deploy \
		-args -chart '$(abspath $(or $(CHART),deploy/chart))'

test-containers: build-releases ### follow the deployment page with Docker Compose and Kubernetes on emulated machines (as root; needs micromamba; over an hour on two idle cores)
	@bash tools/containers.sh bin/tapedeck-v$(LATEST)

test-arm64: ### run the demo, the storage tests, a data directory from amd64 and ARM64_SEEDS under qemu-user, which it installs (Debian, as root)
	@GO='$(GO)' sh tools/arm64.sh $(ARM64_SEEDS)

kubernetes-manifest: ### generate deploy/kubernetes.yaml from the Helm chart (needs helm)
	@bash tools/chart.sh

# Builds the last release from the git history as bin/tapedeck-vN, where N is its cluster version.
build-releases: bin/tapedeck-v$(LATEST)

bin/tapedeck-v%:
	sh tools/release.sh build $*

test-integration: setup build build-releases race-concurrent web-test ## run the slow tests, the race detector and the tests with other programs: SLICE=3
	$(GO) test -vet=off $(SKIP_SLOW) ./node/live/internal/authtest \
		$$($(GO) list -find $(SLOW_PACKAGES) | grep -vxF "$$($(GO) list -find $(CONCURRENT))")
	$(if $(findstring Databases,$(OTHER_SLICES)),,$(GO) test -C client/sqlstore/example -vet=off . -args -seeds 100)
	@GO='$(GO)' SLICE='$(SLICE)' sh tools/integration.sh

test-handlers: build build-releases ## run workers of every client on real nodes: RUN=Progress/pause/ts; see tools/handlertest
	cd tools/handlertest && sh testdata/setup-integration.sh && \
		$(GO) test -tags integration -count 1 -timeout 0 -v -run '^TestIntegration$(RUN)' . -args $(ARGS)

life: $(if $(SYSTEM),,build) ### measure eight clients in deploys, kills and other events, and compare with BASELINES (ten minutes); CLIENT=java EVENT=kill JOBS=long limit it; SYSTEM=bin/tapedeck-v7 or kafka
	$(GO) test -C tools/handlertest -tags integration -count 1 -timeout 1h -run '^TestLife' -args \
		-life-table '$(abspath $(or $(TABLE),bin/life.json))' -life-baselines '$(abspath $(BASELINES))' \
		-first-seed $(SEED) $(if $(AGAIN),-life-again) \
		-life-cells '^($(or $(EVENT),.*))/($(or $(CLIENT),.*))/($(or $(JOBS),.*))$$' \
		-life-system '$(if $(filter kafka,$(SYSTEM)),kafka,$(abspath $(or $(SYSTEM),bin/tapedeck)))'

test-pubsub: build ## test and lint with Google's Pub/Sub clients in four languages: RUN=Python
	cd tools/pubsubtest && sh testdata/setup-integration.sh && $(GO) test -tags integration -count 1 -run '$(RUN)' .

test-kafka: build build-releases ## test with Kafka's clients and tools: RUN=Java
	cd tools/kafkaclients && sh testdata/setup-integration.sh && $(GO) test -tags integration -count 1 -run '$(RUN)' .

test-kafka-suites: build ### run franz-go's and Watermill's own tests at their full size, and print the counts; RUN=Watermill limits it
	cd tools/kafkaclients && $(GO) test -tags integration -count 1 -timeout 1h -parallel 1 -v -run '$(RUN).*Suite' . -args -full

kafka-ecosystem: build ### run Spring Kafka, Debezium, Apicurio Registry and the tests of kafka-python and kafka-go (needs Linux, PostgreSQL and Java 25); RUN=Debezium limits it
	cd tools/kafkaclients && sh testdata/setup-integration.sh && \
		$(GO) test -tags integration -count 1 -timeout 1h -parallel 1 -v -run 'Ecosystem$(RUN)' . -args -full

kafka-matrix: build build-releases ### run twelve Kafka clients, three also in the consumer and share protocols, under faults (over 20 minutes for the long ones): MATRIX_SEEDS=1..10; RUN=java or FAULT=upgrade limits it; KAFKA=1 runs Apache Kafka
	cd tools/kafkaclients && sh testdata/setup-integration.sh && \
		$(GO) test -tags integration -count 1 -timeout 0 -v -run 'TestIntegrationMatrix$$' . -args \
		-matrix-seeds $(or $(MATRIX_SEEDS),1..10) -matrix-clients '$(RUN)' -matrix-fault '$(FAULT)' $(if $(KAFKA),-matrix-kafka)

kafka-migration: build ### follow the guide to moving from Kafka, and also between two Tapedeck clusters (about five minutes)
	cd tools/kafkaclients && sh testdata/setup-integration.sh && \
		$(GO) test -tags integration -count 1 -timeout 1h -parallel 1 -run Migration . -args -full

kafka-oracle: build ### compare the Kafka listener with Apache Kafka in SEQUENCES=10000 random request sequences; ORACLE_SEED repeats a run
	cd tools/kafkaclients/oracle && sh testdata/setup-integration.sh && \
		$(GO) test -tags integration -count 1 -timeout 0 -v . -args -sequences $(or $(SEQUENCES),10000) -rapid.seed $(or $(ORACLE_SEED),0)

exec-examples: build ### run the Python, Java and TypeScript examples under tapedeck-sim exec, with and without their bugs (half an hour); RUN=Java limits it
	cd tools/kafkaclients && sh testdata/setup-integration.sh && \
		$(GO) test -tags integration -count 1 -timeout 2h -v -run '^TestExec(ExamplesSweep|Protocols)$$/$(RUN)' . -args -full

sweep: build ## run many seeds under faults, and a few of the other suites: SEEDS=1..2000
	bin/tapedeck-sim sweep --seeds $(SEEDS)
	@for suite in model progress contracts; do \
		echo "suite     $$suite" && bin/tapedeck-sim sweep --suite $$suite --seeds $(SUITE_SEEDS) || exit; \
	done

replay: ### measure exact replay with the example application's bugs and those planted in client, node/live and net
	$(GO) test -tags integration -count 1 -timeout 1h -v -run '^TestIntegrationReplay' ./cmd/tapedeck-sim -args -full

coverage: ## run many seeds and report the statement coverage of core: SEEDS=1..2000 SWEEP=flags
	@GO='$(GO)' sh tools/coverage.sh $(SEEDS) --suite all $(SWEEP)

probes: build ## fail if PROBE_SEEDS never reach one of the simulator's coverage points
	bin/tapedeck-sim sweep --suite all --seeds $(PROBE_SEEDS) --no-cold

sqlstore: ### test client/outbox and client/sqlstore on SQLite, with SQLSTORE_SEEDS=1000 crashes per step (downloads the SQLite driver)
	cd client/sqlstore/example && $(GO) test -timeout 30m ./... -args -seeds $(SQLSTORE_SEEDS)

test-databases: ## test the outbox and sqlstore on PostgreSQL and MariaDB (Debian): ORDERS=2000
	cd client/sqlstore/example && sh testdata/setup-integration.sh && \
		$(GO) test -tags integration -count 1 -timeout 2h -parallel 4 -v -run '^TestIntegration$(RUN)' . -args -orders $(or $(ORDERS),2000)

bench-databases: ### compare the outbox's relay with the database's own rate, and sqlstore with that of 0.7.0
	cd client/sqlstore/example && sh testdata/setup-integration.sh && \
		$(GO) test -tags integration -run '^$$' -bench . -benchtime 2x -timeout 1h .

bugs: build ## check that each planted bug is found: STARTS=1 SLICE=3; REPLAY=1 runs only its scenarios; WRITE=1 updates the report
	$(if $(SLICE),only=$$(sh tools/slices.sh bugs $(SLICE)) &&) bin/tapedeck-sim bugs --starts $(STARTS) $(if $(SLICE),--only "$$only") \
		$(if $(WRITE),--write scenarios/bugs/README.md) $(if $(REPLAY),--replay)

sim-scale: ### simulate the loss of a rack and report traffic and time to heal: SCALE_NODES=180
	$(GO) test ./sim/internal/workload -run TestRackLoss -count 1 -v -timeout 1h -nodes $(or $(SCALE_NODES),180)

chaos: build $(if $(filter upgrade,$(SCENARIO)),build-releases) ## inject faults into real processes: TIME=30s NODES=3 SCENARIO=random CHAOS=flags
	$(GO) run ./tools/chaos -time $(TIME) -nodes $(NODES) -scenario $(SCENARIO) \
		-old-bin bin/tapedeck-v$(LATEST) $(CHAOS)

bench: build bin/bench-node.mjs ## benchmark three local nodes against the hardware baseline; QUICK=1 takes under a minute
	$(GO) build -o bin/ ./bench/physical ./bench/suite
	$(if $(wildcard bin/bench-peers),$(GO) build -C bench/peers -o ../../bin/bench-peers .)
	bin/suite $(if $(QUICK),--quick) $(if $(wildcard bin/bench-peers),--peers bin/bench-peers) $(BENCH)

# Builds the programs of bench-peers, including the last release's suite.
build-bench: build build-releases bin/bench-node.mjs
	$(GO) build -o bin/ ./bench/physical ./bench/suite
	$(GO) build -C bench/peers -o ../../bin/bench-peers .
	sh tools/release.sh suite $(LATEST)

PEERS = --peers bin/bench-peers --kafka "$$jars" --baseline bin/tapedeck-v$(LATEST) --baseline-client bin/suite-v$(LATEST) \
	--baseline-script bin/bench-node-v$(LATEST).mjs

bench-peers: build-bench ## compare with Kafka, NATS JetStream and the last release (over an hour; needs Maven)
	jars=$$(sh bench/peers/kafka.sh) && bin/suite $(PEERS) $(if $(QUICK),--quick) $(BENCH)

bench-everyday: build-bench ### compare the everyday workloads with Kafka and the latest release; BENCH='--only fleet --rounds 1' shortens it
	jars=$$(sh bench/peers/kafka.sh) && \
		bin/suite $(PEERS) --everyday --rounds 3 --duration 2.5s --kafka-warmup 60s --out bench/out/everyday $(BENCH)

bench-share: build ### compare fifty franz-go share consumers on Tapedeck and on Kafka; BENCH='--rounds 1 --kafka-warmup 10s' shortens it
	$(GO) build -o bin/ ./bench/suite
	$(GO) build -C bench/peers -o ../../bin/bench-peers .
	jars=$$(sh bench/peers/kafka.sh) && bin/suite --peers bin/bench-peers --kafka "$$jars" --only '^shared-50$$' \
		--systems 'kafka-default|^kafka-api' --out bench/out/share $(BENCH)

bench-tiering: build ### benchmark replay from a local S3 server (builds versitygw on first use)
	$(GO) run ./bench/suite --tiering 2.5 $(BENCH)

bench-security: build ### compare the throughput of a secured and a plaintext cluster (about 90 seconds)
	$(GO) run ./bench/suite --secured --systems 'tapedeck|secured' --only '^(eight-partitions|consume-segments)$$' --rounds 7 \
		--out bench/out/security $(BENCH)

bench-pubsub: build ### compare Google's Go client with native shared mode (Linux, about a minute); BENCH='-size 100'
	cd tools/pubsubtest && $(GO) test -tags integration -run '^$$' -bench . -benchtime 1x . $(BENCH)

bench-partitions: build build-releases ### measure the idle cost and the start of one node with 50,000 partitions, beside the latest release (Linux)
	$(GO) test ./tools/chaos -tags integration -run '^$$' -bench LargeNode -benchtime 1x -timeout 30m -baseline ../../bin/tapedeck-v$(LATEST)

bench-segments: build ### measure the start of one node with 500,000 closed segments (Linux; ten minutes and 2 GiB of disk)
	$(GO) test ./tools/chaos -tags integration -run '^$$' -bench ManySegments -benchtime 1x -timeout 1h

generate: ## generate Go code from the .proto files (needs npm)
	sh tools/generate.sh

# Fails if the generated code is out of date (needs npm).
generate-check:
	sh tools/generate.sh check

fuzz: ## run each fuzz target for FUZZTIME=20s
	@GO='$(GO)' sh tools/fuzz.sh $(FUZZTIME)

include web/web.mk

clean: ## remove bin/ and dist/
	rm -rf bin dist
