# Castor's commands. Each target is one line; the work is done by Go and by the scripts it calls.
BIN   := bin
PKGS  := ./...
# All targets build alike, so they share compiled packages. Debugging information would cost a sixth of the compiler's time.
export CGO_ENABLED := 0
# The servers of tests leave no notes of their disks.
export CASTOR_MOUNTS_DIR ?= off
export GOFLAGS := $(shell go env GOFLAGS) -trimpath -gcflags=github.com/castor-mq/castor/...=-dwarf=false
# The binary of the fault runs asserts its invariants.
CHECKED := $(BIN)/checked/castor
BUILD := version=$$(scripts/version) && go build -buildvcs=false -ldflags "-X main.version=$$version"
# These packages run clusters or processes with real timeouts, so their tests run one package at a time.
SLOW  := ./castortest ./cmd/castor ./app/admin/lag ./app/cli/bench ./app/cli/clustercmd \
  ./app/cli/doctorcmd ./app/console ./app/mirror ./app/server/container ./app/server/daemon \
  ./app/server/dev/sandbox ./app/server/watchdog ./proxy ./tests/cluster/admin
# These each link whole servers, and run them mostly in virtual time or on a stopped store.
LARGE := ./broker ./broker/internal/kinds/static ./app/admin/change ./app/admin/find ./app/cli/applycmd \
  ./app/cli/groupcmd ./app/cli/storecmd ./tests/sim/clustersim/... ./tests/cluster/group \
  ./tests/cluster/masterslave ./tests/cluster/olddata
# A test of a quick package that takes a second of processor time has this suffix, and runs in slow-test only.
SUFFIX := _Slow
MIXED := $$(grep -rlE --include='*_test.go' '^func Test\w+$(SUFFIX)\(' . | xargs -n 1 dirname | sort -u)
# These check the source and the manual.
RULES := ./scripts/gen/... ./scripts/rules
# These have targets of their own.
APART := ./tests/cluster/robust ./tests/cluster/tenants ./tests/cluster/upgrade
QUICK := $$(go list -e ./... | grep -vxF "$$(go list $(SLOW) $(LARGE) $(RULES) $(APART))")
# robust and upgrade-test run the two that this leaves out.
CUT   := $$(grep -rlF --include='*_test.go' 'testing.Short()' . | xargs -n 1 dirname | sort -u | grep -v ^./tests/cluster/)
# Property tests draw from SEED, so that a run can be repeated.
DRAWS := RAPID_SEED=$(or $(SEED),1)
# The compiler and the linker collect garbage only near 1 GiB, which saves them a tenth. The tests keep Go's defaults.
# make lint runs go vet.
TEST  := $(DRAWS) GOGC=off GOMEMLIMIT=1GiB go test -exec 'env -u GOGC -u GOMEMLIMIT' -tags invariants -short -vet=off \
  -timeout 9m
RACE  := $(DRAWS) CGO_ENABLED=1 GORACE="atexit_sleep_ms=0 $$GORACE" go test -short -race -vet=off -timeout 60m
# The gate runs these under the race detector: the paths of a send, of a pull, of replication and of pins.
RACY  := ./remoting ./store/commitlog ./broker/internal/journal ./broker/internal/produce \
  ./broker/internal/consume/delivery ./broker/internal/consume/pull ./broker/internal/consume/pop \
  ./broker/internal/replication/replica ./broker/internal/replication/acting ./store/projection/pins
# .ci/install puts the linters here.
export PATH := $(or $(CASTOR_TOOLS),$(HOME)/.cache/castor-tools)/bin:$(PATH)

.DEFAULT_GOAL := build
# No target is a file.
.PHONY: $(shell grep -oE '^[a-z-]+:' Makefile | tr -d :)

##@ Building

build: ## build bin/castor and the mq* scripts beside it
	$(BUILD) -o $(BIN)/castor ./cmd/castor && $(BIN)/castor scripts

checked: ## build bin/checked/castor, which asserts its invariants
	$(BUILD) -tags invariants -o $(CHECKED) ./cmd/castor

dev: build ## run a cluster in one process and watch a producer and a consumer go through a failover
	$(BIN)/castor dev

generate: ## write generated files anew
	go generate ./... && for tool in alerts confdocs headers metricsdocs; do go run ./scripts/gen/$$tool || exit; done

release: ## archives, Debian packages and checksums in dist/ (VERSION=1.2.3, TARGETS=linux_amd64); needs goreleaser
	scripts/release

image: ## the container image castor (IMAGE=name:tag); needs docker
	version=$$(scripts/version) && docker build --build-arg VERSION=$$version -t $(or $(IMAGE),castor) .

clean: ## remove what was built
	rm -rf $(BIN) out dist

FIRST := build dev test check slow-test lint generate sim-short interop-short search bench help-all
help: ## the targets that a contributor needs first
	@for target in $(FIRST); do $(MAKE) -s help-all | grep "^  $$target "; done

help-all: ## all targets
	@awk -F ':.*## ' '/^##@/ { print "\n" substr($$0, 5) } /^[a-z-]+:.*## / { printf "  %-16s%s\n", $$1, $$2 }' Makefile

##@ Tests and checks of the code

# A change to the store would otherwise have nearly every package analyzed again. The gate lints them all.
check: export LINT_SINCE ?= HEAD~1
check: build test broker-test verify ## what to run before a commit; `.ci/install linters` installs its tools

search: ## look for faults with fresh seeds and long runs (MINUTES=budget; PARTS=stages of .ci/search; SEED=n repeats a run)
	.ci/search $(PARTS)

test: ## single packages and one failover, with invariants; needs Go alone (PKGS selects packages)
	$(TEST) -p $$(($$(getconf _NPROCESSORS_ONLN) + 2)) $(if $(filter ./...,$(PKGS)),-skip '$(SUFFIX)$$' $(QUICK),$(PKGS))

broker-test: ## the part of slow-test that runs whole brokers
	$(TEST) ./broker

full-test: ## the packages whose tests -short cuts down, with all their seeds and sizes
	$(TEST) -short=false -timeout 60m -p 1 $(CUT)

slow-test: ## whole brokers and clusters with their tools, the slow tests of other packages, and the recipes of the manual; needs Go alone
	$(TEST) $(LARGE)
	$(TEST) -run '$(SUFFIX)$$' $(MIXED)
	$(TEST) -p 1 $(SLOW)

race: ## test and slow-test under the race detector
	$(RACE) $$(go list $(PKGS) | grep -vE '/tests/cluster/(tenants|upgrade)')

race-short: ## a fixed part of those
	$(RACE) $(RACY)

race-wide: ## that part and the proxy with eight processors, which gives a server several pollers, workers and links
	$(RACE) -count=1 -exec 'env GOMAXPROCS=8' $(RACY) ./proxy/internal/...

robust: ## bad input with invariants and at its full size, and each default limit of a broker with 512 MiB
	$(TEST) ./tests/cluster/robust
	go test -count=1 -timeout 30m ./tests/cluster/robust

tenants-short: ## one team sends drawn requests at every door of a cluster, and must not reach or harm another
	go test -count=1 -vet=off -v -timeout 9m ./tests/cluster/tenants

tenants: ## the same with a million requests from SEED=1 (TENANTS='-all -castor BINARY', or other flags of the package)
	go test -count=1 -vet=off -v -timeout 2h ./tests/cluster/tenants -seed $(or $(SEED),1) -requests 1000000 -floods 160 -lists 1000 $(TENANTS)

sizes-test: ## the sizes of stores that depend on the machine's speed; needs an idle machine
	go test -count=1 -vet=off -run 'TestSizingPredictsTheDisk|TestDevTakesTheLargestMessageWithLittleDisk' ./cmd/castor

fuzz: ## every fuzz target for a few seconds
	scripts/fuzz

verify: lint api ## lint, api, the generated files, and the rules of the code and the manual
	$(TEST) $(RULES)

lint: ## formatting, layers, and the linters of Go, Python, shell, JavaScript, Markdown and the workflows
	scripts/lint

api: ## the package castortest against that of the latest release
	scripts/apidiff

harness-test: ## the unit tests of the benchmark's and the failover table's scripts
	python3 -m unittest discover -s tests/bench && python3 -m unittest discover -s tests/clients/failover

bugs: ## plant each fault of tests/sim/planted, or FAULTS=a,b, and see its test fail (SEEDS=n tries the cluster simulation instead)
	go run ./tests/sim/planted -faults '$(FAULTS)' -seed $(or $(SEED),1) -seeds $(or $(SEEDS),0)

mutate: ## change the operators of the package PKGS one at a time, and list the changes that its own tests miss (FILES='a.go b.go', RUN=tests)
	$(DRAWS) scripts/mutate $(or $(filter-out ./...,$(PKGS)),./internal/election) $(FILES)

##@ Simulations and models

sim: sim-cluster

sim-short: ## the scripted scenarios and the fixed seeds of the gate
	tests/sim/clustersim/run -count=1

sim-cluster: ## the real servers in virtual time, under overlapping faults: SEEDS=500 from SEED=1 on
	SEED=$(or $(SEED),1) SEEDS=$(or $(SEEDS),500) tests/sim/clustersim/search

sim-quorum: ## a controller quorum that grows and shrinks under faults: SEEDS=100 from SEED=1 on
	SEED=$(or $(SEED),1) SEEDS=$(or $(SEEDS),100) go test -count=1 -timeout 60m -run TestMembershipSimulation ./controller

model: ## model-check the election rule, and the rule with each part removed; needs Spin (LONG=1 for larger bounds)
	scripts/model

##@ Official clients

interop: build ## official clients and tools against a real cluster; JOBS=2 suites at a time; PEER=1 runs the same against the Java broker
	tests/clients/interop/run

interop-short: build ## the suites of the gate, one at a time: each official client, those of gRPC through a failover, and ordinary applications
	tests/clients/interop/run java goclient grpc catalogue

lite-test: build ## lite topics with the Java, Python and Node clients, through a failover and a new group
	LONG=1 tests/clients/interop/run lite

ecosystem-test: build ## rocketmq-streams and the Go gRPC SDK on two groups, through a failover
	tests/clients/interop/run ecosystem

programs-test: build ## Spring's other starters, Spring Cloud Stream, ons-client, Camel, Canal, OpenTelemetry's agent and Dapr's component, through a crash
	tests/clients/interop/run programs

static-test: build ## static topics with the Java and gRPC clients, through remappings, a killed tool and a failover
	tests/clients/interop/run static

groups-test: build ## grow a cluster to three groups and retire the first, under Java and gRPC load
	tests/clients/groups/run.py

addresses-test: build ## official clients on both sides of NAT, through failovers; needs user namespaces and nftables
	tests/clients/addresses/run.py

migration-test: build ## the migration page under load, from Apache RocketMQ 5.5.1 and 4.9.7 (WALKS=controller, sync or async)
	tests/clients/migration/run.py $(WALKS)

move-test: build ## topics under load go from Apache RocketMQ to Castor and back (TRIPS=example, short, fixed5, fixed4, dledger5 or dledger4)
	tests/clients/migration/move.py $(TRIPS)

move-failures: build ## topics under load leave a side that has failed, beside Apache's name server
	tests/clients/migration/failures.py

mirror-matrix: build ## castor mirror against five releases of Apache RocketMQ, or those in RELEASES
	tests/clients/interop/mirror/matrix.py $(RELEASES)

##@ Faults in real processes

chaos: build checked ## the failover table with official clients (FAILOVER=--short, or rows), then fault rounds (ROUNDS=n)
	tests/clients/failover/run.py $(FAILOVER)
	tests/clients/failover/run.py kill:3 --plain --set enableDLegerCommitLog=true
	$(CHECKED) chaos -delay 1ms -rounds $(or $(ROUNDS),20)
	$(CHECKED) chaos -delay 1ms -rounds $(or $(ROUNDS),20) -pause 0 -producers 8
	for mode in async-master sync-master acting-master dledger container; do $(CHECKED) chaos -delay 1ms -mode $$mode -down 2s || exit; done
	for mode in three-sites two-sites two-sites-alone; do $(CHECKED) chaos -mode $$mode -rounds 4 || exit; done

faults-short: build ## kill a master under the Java and Go clients, a single broker under load, and the master of castor dev
	tests/clients/failover/run.py kill kill-direct
	tests/cluster/crash/run --kills 2 --seed 1
	$(BIN)/castor dev -once

faults-wide: build checked ## the faults of the gate, and kills and switches under load, with eight processors
	GOMAXPROCS=8 $(MAKE) -o build faults-short
	GOMAXPROCS=8 $(CHECKED) chaos -delay 1ms -rounds 4 -faults kill-master,switch,stop-master,rolling -producers 8

power-cuts: build ## cut the power of ext4 and XFS under one broker and under three (CUTS=n, SEED=n); needs root
	tests/cluster/crash/power.py --cuts $(or $(CUTS),40) $(if $(SEED),--seed $(SEED))

failed-sync: build ## let a sync fail under Linux 6.12 in QEMU, and restart the broker; needs `.ci/install kernel`
	tests/cluster/crash/failed-sync

chaos-short: failover-short rounds-short ## both of the following

failover-short: build ## a part of the failover table
	tests/clients/failover/run.py --short

rounds-short: checked topologies-short ## one fault of each kind, and two rounds in each topology
	$(CHECKED) chaos -delay 1ms -rounds 17 -faults stall-hosts,stall-disks,kill-master,stop-master,switch,kill-leader,grow-quorum,clock-failover,queue-sync,empty-replica,rolling,damage,hung-disk,full-start,cut-master,ring,kept-failover
	$(CHECKED) chaos -delay 1ms -rounds 2 -faults kill-master,switch -pause 0 -producers 8

topologies-short: checked ## the latter alone
	for mode in async-master sync-master acting-master dledger container two-sites two-sites-alone; do $(CHECKED) chaos -delay 1ms -mode $$mode -rounds 2 -down 2s || exit; done

soak: checked ## every kind of message on small disks under faults, for SOAK=1h; fails if a promise breaks or a resource grows
	$(CHECKED) chaos -soak $(or $(SOAK),1h)

upgrade-test: build ## check the record of the latest release, and upgrade a cluster of each release; needs the git history, promtool and helm
	tests/cluster/contract/run.py
	while read -r _ commit; do scripts/released "$$commit" castor || exit; done <scripts/releases
	go test -count=1 -v -timeout 9m ./tests/cluster/upgrade

upgrade-short: build ## the same record, and the rolling upgrade from the latest release
	tests/cluster/contract/run.py
	go test -count=1 -short -vet=off -v -timeout 9m ./tests/cluster/upgrade

##@ Deployment

deploy-test: release ## run the packages, the container files and the manual's tasks; needs root
	tests/deploy/run

packages-test: release ## the quick part of deploy-test: the archive, the Debian package, the chart and the README
	tests/deploy/run test_packages.PackageTest.test_archives test_packages.PackageTest.test_debian_package_on_three_machines \
	  test_packages.PackageTest.test_documents_of_the_archive test_packages.PackageTest.test_documents_of_the_package \
	  test_chart test_chart_values test_readme

drills: ## cause each finding of castor status, and end it by its remedy (ONLY=words selects drills)
	tests/cluster/drills/run $(ONLY)

sites-test: build ## two sites over a slow link, under official clients: switch, loss and return (ONLY=words); needs wirefilter
	tests/cluster/sites/run.py $(ONLY)

hosts-test: release ## lose and replace a host, rotate and grow under official clients, and print their gaps; needs root
	tests/deploy/run hosts_under_load

install-test: release ## run what go install makes of the last commit, and the Go example of the archive; needs root
	tests/deploy/run go_install

readme-test: ## the part of deploy-test that runs the blocks of the README
	tests/deploy/run test_readme

kube-test: build ## the Helm chart on real nodes, under load (SCENARIOS=names selects some); needs root
	tests/deploy/kube/run.py $(SCENARIOS)

##@ Benchmarks

bench: build ## ratios against Apache RocketMQ, a bare loop and earlier releases (BENCH=--floors, or other options)
	tests/bench/run $(BENCH)

bench-release: build ## the rates of send, pull and pop against the latest release, in five minutes (BENCH=--help shows the options)
	tests/bench/compare $(BENCH)

bench-definitions: ## 100,000 topics: the time from a restart to routes, to reconcile, and for a change to spread
	go test -run '^$$' -bench '^Benchmark(Definitions|RestartToRoutes)$$' -benchtime 3x ./tests/cluster/admin

bench-start: ## a broker for an application's tests: the time until it is ready, and its disk
	go test -run '^$$' -bench '^BenchmarkStart$$' -benchtime 21x ./castortest

bench-console: ## the console's lists and search with 10,000 topics and groups; fails on the floor of 2 s
	go test -run '^$$' -bench '^BenchmarkPages$$' -benchtime 5x ./app/console
