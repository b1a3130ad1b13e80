#!/bin/sh
# Runs the integration tests of every package that has some, in any module.
# If a package has a script testdata/setup-integration.sh, it runs first, in the
# package's directory, to install what the tests need.
set -eu
cd "$(dirname "$0")/.."

packages=$(grep -rlE --include='*_test.go' '^//go:build (.*[ (])?integration' . | sed 's|/[^/]*$||' | sort -u)
[ -n "$packages" ] || {
	echo "integration: no test file has the build tag integration" >&2
	exit 1
}

# These tests only compute and have no deadline in real time. They run at the lowest priority
# beside the others, which mostly wait.
computing='TestIntegration(ChangeCosts|ExampleModule|FiveNodes|LargeCatalog|MacOS|TenIdleMinutes|Wasm)'
computing_packages=$(grep -rlE --include='*_test.go' "^func $computing\(" . | sed 's|/[^/]*$||' | sort -u)
# shellcheck disable=SC2086 # one argument per package
nice -n 19 "${GO:-go}" test -tags integration -run "^$computing\$" -count 1 -timeout 50m $computing_packages &
background=$!

# This test waits for three minutes, and needs nothing installed.
idle=TestIntegrationIdleStream
"${GO:-go}" test -C tools/pubsubtest -tags integration -run "^$idle\$" -count 1 -timeout 30m . &
waiting=$!
trap 'kill "$background" "$waiting" 2>/dev/null; exit 130' INT TERM

status=0
for package in $packages; do
	(
		cd "$package" &&
			{ [ ! -f testdata/setup-integration.sh ] || sh testdata/setup-integration.sh; } &&
			"${GO:-go}" test -tags integration -run '^TestIntegration' -skip "^($computing|$idle)\$" -count 1 -timeout 30m .
	) || status=1
done
wait "$background" || status=1
wait "$waiting" || status=1
exit $status
