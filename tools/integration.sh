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
idle='^TestIntegration(IdleStream|ProgressSample)$|^TestIntegrationProgress$/^45s'
others="^(TestIntegration.*|$slow_processes)\$"
others_skipped="$computing|$idle|$skipped"

packages=$(packages_with "$others" "$others_skipped")
computing_packages=$(packages_with "$computing" "$skipped")
[ -n "$packages" ] && [ -n "$computing_packages" ] || {
	echo "integration: found no tests" >&2
	exit 1
}

# shellcheck disable=SC2086 # one argument per package
nice -n 19 "${GO:-go}" test -tags integration -vet=off -run "$computing" -skip "$skipped" \
	-count 1 -timeout 50m $computing_packages &
background=$!

run_idle() {
	exec "${GO:-go}" test -C "$1" -tags integration -vet=off -run "$idle" -skip "$skipped" -count 1 -timeout 30m .
}
run_idle tools/handlertest &
sample=$!
run_idle tools/pubsubtest &
waiting=$!
trap 'kill "$background" "$sample" "$waiting" 2>/dev/null; exit 130' INT TERM

status=0
for package in $packages; do
	(
		cd "$package" &&
			{ [ ! -f testdata/setup-integration.sh ] || sh testdata/setup-integration.sh; } &&
			"${GO:-go}" test -tags integration -vet=off -run "$others" -skip "$others_skipped" -count 1 -timeout 50m .
	) || status=1
done
wait "$background" || status=1
wait "$sample" || status=1
wait "$waiting" || status=1
exit $status
