#!/bin/sh
# Sweeps simulator seeds and reports the statement coverage of core: the functions with
# the most unreached statements, each package, and the total. Fails if a seed fails.
#
# Usage: tools/coverage.sh FROM..TO [SWEEP FLAGS]
set -eu

go=${GO:-go}
seeds=${1:?usage: tools/coverage.sh FROM..TO [SWEEP FLAGS]}
shift
module=$($go list -m)
profile=bin/coverage.txt
temp=$(mktemp -d)
trap 'rm -rf "$temp"' EXIT
trap 'exit 130' INT TERM
mkdir -p bin "$temp/counters"

# A program writes its counters only if its main package is instrumented too.
$go build -cover -coverpkg=./core/...,./cmd/tapedeck-sim -o "$temp/sim" ./cmd/tapedeck-sim
status=0
GOCOVERDIR="$temp/counters" "$temp/sim" sweep --seeds "$seeds" "$@" || status=$?
$go tool covdata textfmt -i "$temp/counters" -pkg "$module/core/..." -o "$temp/profile"
grep -v '/audit\.go:' "$temp/profile" >$profile # checks that only the simulator runs

# Sorted by file and line, each function is followed by its blocks.
{
	$go tool cover -func $profile | awk -F '[:\t]+' '$1 != "total" { print $1, $2, "func", $3 }'
	awk -F '[: ]' 'NR > 1 { print $1, int($2), "stmts", $3, $4 }' $profile
} | sed "s|^$module/||" | LC_ALL=C sort -k1,1 -k2,2n -k3,3 | awk '
	$1 != file { file = name = pkg = $1; sub("/[^/]*$", "", pkg) }
	$3 == "func" { name = $1 ":" $2 " " $4; next }
	{ count("function", name); count("package", pkg); count("total", "core/...") }
	function count(kind, what) { all[kind, what] += $4; missed[kind, what] += $5 ? 0 : $4 }
	END {
		for (k in all) {
			split(k, key, SUBSEP)
			if (all[k]) printf "%-8s %5d of %5d statements unreached, %5.1f%% covered  %s\n",
				key[1], missed[k], all[k], 100 - 100 * missed[k] / all[k], key[2]
		}
	}' | LC_ALL=C sort -k1,1 -k2,2nr | awk '$1 != "function" || $2 > 0 && ++shown <= 30'
echo "source    go tool cover -html $profile"
exit $status
