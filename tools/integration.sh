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

# packages_with prints the directories of the test files that match a regular expression.
packages_with() {
	grep -rlE --include='*_test.go' --exclude-dir=node_modules --exclude-dir=testdata "$1" . | sed 's|/[^/]*$||' | sort -u
}

packages=$(packages_with "^//go:build (.*[ (])?integration|^func ($slow_processes)\(")
[ -n "$packages" ] || {
	echo "integration: no test file has the build tag integration" >&2
	exit 1
}

# These tests only compute and have no deadline in real time. They run at the lowest priority
# beside the others, which mostly wait.
computing="$integration_computing|$slow_computing"
computing_packages=$(packages_with "^func ($computing)\(")
# shellcheck disable=SC2086 # one argument per package
nice -n 19 "${GO:-go}" test -tags integration -vet=off -run "^($computing)\$" -skip "$skipped" \
	-count 1 -timeout 50m $computing_packages &
background=$!

# These tests mostly sleep, for up to nine minutes, and need nothing else installed.
idle='^TestIntegration(IdleStream|ProgressSample)$|^TestIntegrationProgress$/^45s'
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
			"${GO:-go}" test -tags integration -vet=off -run "^(TestIntegration.*|$slow_processes)\$" \
				-skip "^($computing)\$|$idle|$skipped" -count 1 -timeout 50m .
	) || status=1
done
wait "$background" || status=1
wait "$sample" || status=1
wait "$waiting" || status=1
exit $status
