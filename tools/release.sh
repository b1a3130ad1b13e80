#!/bin/sh
# Works with the releases in tools/released/releases.txt, which later commits must
# stay compatible with. It needs the git history. N is a release's cluster version.
#   release.sh commit [N]   print the release's commit (default: 1)
#   release.sh build [N]    write bin/tapedeck-vN
#   release.sh suite N      write bin/suite-vN, today's benchmark suite with the release's client
#   release.sh worker N     write bin/handler-worker-vN and its .mjs, the workers of tools/handlertest with the release's clients
#   release.sh api [LIST]   fail if the exported Go API changed incompatibly since any release, or one in LIST, such as "1 5"
#   release.sh schema [LIST]  the same for the protobuf schema (needs npm)
set -eu
module=github.com/tapedeck/tapedeck
version=${2-1}

cd "$(dirname "$0")/.."
root=$(pwd)
list=tools/released/releases.txt
versions=${2:-$(cut -d ' ' -f 1 "$list")}
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# resolve sets $commit to that of release $1.
resolve() {
	commit=$(awk -v version="$1" '$1 == version { print $2 }' "$list")
	[ -n "$commit" ] || {
		echo "release: $list has no release $1" >&2
		exit 2
	}
	git cat-file -e "$commit^{commit}" 2>/dev/null || {
		echo "release: commit $commit is not here; use a full clone, or run git fetch --unshallow" >&2
		exit 1
	}
}

# extract puts the source of release $1 into $tmp/source.
extract() {
	resolve "$1"
	rm -rf "$tmp/source"
	git archive --prefix=source/ --output="$tmp/source.tar" "$commit"
	tar -xf "$tmp/source.tar" -C "$tmp"
}

# extract_once sets $source to a copy of release $1 that nothing changes. Go caches compiled packages by their
# directory, so the build and the API check share them.
extract_once() {
	resolve "$1"
	source=${TAPEDECK_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/tapedeck/tools}/release-$commit/source
	[ ! -d "$source" ] || return 0
	mkdir -p "${source%/*}"
	staging=$(mktemp -d "$source.XXXXXX")
	extract "$1"
	mv "$tmp/source" "$staging"
	mv "$staging/source" "${source%/*}" || [ -d "$source" ] # a parallel run can be first
	rm -rf "$staging"
}

case ${1-} in
commit)
	resolve "$version"
	echo "$commit"
	;;
build)
	extract_once "$version"
	go build -C "$source" -buildvcs=false -o "$root/bin/tapedeck-v$version" ./cmd/tapedeck
	;;
suite)
	extract "$version"
	rm -r "$tmp/source/bench"
	mkdir -p "$tmp/source/bench" "$tmp/source/internal/testkit"
	cp -R bench/*.go bench/internal bench/suite "$tmp/source/bench"
	rm -rf "$tmp/source/internal/testkit/harness" "$tmp/source/internal/ports"
	cp -R internal/testkit/harness "$tmp/source/internal/testkit"
	cp -R internal/testkit/ports "$tmp/source/internal"
	go build -C "$tmp/source" -buildvcs=false -o "$root/bin/suite-v$version" ./bench/suite
	;;
worker)
	extract "$version"
	cp -R tools/handlertest/worker "$tmp/source/handler-worker"
	mkdir -p "$tmp/source/internal/testkit"
	cp -R internal/testkit/handlerworker "$tmp/source/internal/testkit"
	for file in "$tmp/source/handler-worker"/since*.go; do
		since=${file##*since}
		[ "${since%.go}" -le "$version" ] || rm "$file"
	done
	if [ -d "$tmp/source/web/client" ]; then
		cp web/testing/worker.ts "$tmp/source/web/testing"
		ln -s "$root/web/node_modules" "$tmp/source/web/node_modules"
		web/node_modules/.bin/rolldown "$tmp/source/web/testing/worker.ts" -p node -o "bin/handler-worker-v$version.mjs"
	fi
	go build -C "$tmp/source" -buildvcs=false -o "$root/bin/handler-worker-v$version" ./handler-worker
	;;
api)
	apidiff=$(sh tools/tool.sh apidiff)
	"$apidiff" -m -w "$tmp/current.api" "$module"
	for version in $versions; do
		extract_once "$version"
		(cd "$source" && "$apidiff" -m -w "$tmp/released.api" "$module")
		# apidiff exits with 0 even if it reports changes.
		"$apidiff" -m -incompatible "$tmp/released.api" "$tmp/current.api" >"$tmp/all"
		# It also counts commands, which no program can import. The benchmark is now part of bench/suite.
		grep -vF -e "package $module/bench/workqueue: removed" -e "package $module/tools/tapes: removed" \
			"$tmp/all" >"$tmp/changes" || true
		if [ -s "$tmp/changes" ]; then
			echo "release: these changes break programs written against the Go API of release $version:" >&2
			cat "$tmp/changes" >&2
			exit 1
		fi
	done
	;;
schema)
	for version in $versions; do
		extract "$version"
		sh tools/generate.sh breaking "$tmp/source/api"
	done
	;;
*)
	echo "usage: release.sh commit [N] | build [N] | suite [N] | worker [N] | api [LIST] | schema [LIST]" >&2
	exit 2
	;;
esac
