#!/bin/sh
# Runs the integration tests of every package that has some, in any module, and the tests in slow-tests.sh.
# If a package has a script testdata/setup-integration.sh, it runs first, in the
# package's directory, to install what the tests need. make lint vets these tests.
# Of the long tests in slices.txt, SLICE=N runs only that slice.
set -eu
cd "$(dirname "$0")/.."

. tools/slow-tests.sh

slice=${SLICE-}
skipped='^$'
if [ -n "$slice" ]; then
	skipped=$(sh tools/slices.sh skipped "$slice")
	echo "integration: SLICE=$slice skips the other slices of tools/slices.txt"
fi

# packages_with RUN SKIP prints the directories with a test that go test would run for those expressions.
# Any other package would be compiled and linked for nothing.
packages_with() {
	grep -roE --include='*_test.go' --exclude-dir=node_modules --exclude-dir=testdata '^func Test[A-Za-z0-9_]*' . |
		awk -F ':func ' -v run="$1" -v skip="$2" '$2 ~ run && $2 !~ skip { sub("/[^/]*$", "", $1); print $1 }' | sort -u
}

# These tests only compute and have no deadline in real time. They run at the lowest priority
# beside the others, which mostly wait.
computing="^($integration_computing|$slow_computing)\$"
# These tests mostly sleep, for up to nine minutes, and need nothing else installed.
idle='^TestIntegrationIdleStream$|^TestIntegrationProgress$/^(45s|outage-5m)'
# These tests have limits that assume two free cores, so they run last and alone.
timed='^TestIntegrationProgress(Sample)?$'
others="^(TestIntegration.*|$slow_processes)\$"
others_skipped="$computing|$idle|$timed|$skipped"
# These packages take longest, so they start first.
longest='./tools/kafkaclients ./cmd/tapedeck-sim ./deploy ./tools/handlertest ./client/sqlstore/example ./tools/pubsubtest'

packages=$(packages_with "$others" "$others_skipped")
computing_packages=$(packages_with "$computing" "$skipped")
[ -n "$packages" ] && [ -n "$computing_packages" ] || {
	echo "integration: found no tests" >&2
	exit 1
}
# shellcheck disable=SC2086 # one argument per package
packages=$({ printf '%s\n' $longest | grep -xF "$packages"; echo "$packages"; } | awk '!seen[$0]++')

go=${GO:-go}
flags='-tags integration -vet=off -count 1 -timeout 50m'
status=0

# shellcheck disable=SC2086 # one argument per flag and package
nice -n 19 "$go" test $flags -run "$computing" -skip "$skipped" $computing_packages &
background=$!
for package in tools/handlertest tools/pubsubtest; do
	# shellcheck disable=SC2086
	"$go" test -C $package $flags -run "$idle" -skip "$skipped" . &
	background="$background $!"
done
trap 'kill $background 2>/dev/null; exit 130' INT TERM

# The scripts share apt's lock and the tool cache, so they run one at a time.
for package in $packages; do
	[ ! -f "$package/testdata/setup-integration.sh" ] || (cd "$package" && sh testdata/setup-integration.sh) || status=1
done
# A package's tests keep about one core busy, so two packages run at once.
# shellcheck disable=SC2086
echo "$packages" | xargs -P 2 -I {} "$go" test -C {} $flags -run "$others" -skip "$others_skipped" . || status=1
# shellcheck disable=SC2086
"$go" test -C tools/handlertest $flags -run "$timed" -skip "$idle|$skipped" . || status=1

for job in $background; do
	wait "$job" || status=1
done
exit $status
