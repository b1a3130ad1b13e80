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
status=0
for package in $packages; do
	(
		cd "$package" &&
			{ [ ! -f testdata/setup-integration.sh ] || sh testdata/setup-integration.sh; } &&
			"${GO:-go}" test -tags integration -run '^TestIntegration' -count 1 -timeout 30m .
	) || status=1
done
exit $status
