#!/bin/sh
# Works with the releases in tools/released/releases.txt. It needs the git history.
# N is a release's cluster version, by default that of the last release.
#   release.sh commit [N]   print the release's commit
#   release.sh build [N]    write bin/tapedeck-vN
#   release.sh suite [N]    write bin/suite-vN and bin/bench-node-vN.mjs, the benchmarks with the release's clients
#   release.sh worker [N]   write bin/handler-worker-vN and its .mjs, the release's workers of tools/handlertest
#   release.sh api          fail if a public Go package changed incompatibly since the last release
#   release.sh schema       the same for the protobuf schema (needs npm)
set -eu

cd "$(dirname "$0")/.."
root=$(pwd)
list=tools/released/releases.txt
version=${2:-$(tail -n 1 "$list" | cut -d ' ' -f 1)}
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
	for folder in bench web/bench internal/testkit/ports internal/testkit/s3test; do
		rm -rf "${tmp:?}/source/$folder"
		cp -R "$folder" "$tmp/source/$folder"
	done
	go build -C "$tmp/source" -buildvcs=false -trimpath -o "$root/bin/suite-v$version" ./bench/suite
	ln -s "$root/web/node_modules" "$tmp/source/web/node_modules"
	web/node_modules/.bin/rolldown "$tmp/source/web/bench/src/main.ts" -p node -o "bin/bench-node-v$version.mjs"
	;;
worker)
	extract "$version"
	ln -s "$root/web/node_modules" "$tmp/source/web/node_modules"
	web/node_modules/.bin/rolldown "$tmp/source/web/testing/worker.ts" -p node -o "bin/handler-worker-v$version.mjs"
	extract_once "$version"
	go build -C "$source" -buildvcs=false -o "$root/bin/handler-worker-v$version" ./tools/handlertest/worker
	;;
api)
	extract_once "$version"
	go run ./tools/apicheck "$source"
	;;
schema)
	extract "$version"
	sh tools/generate.sh breaking "$tmp/source/api"
	;;
*)
	echo "usage: release.sh commit [N] | build [N] | suite [N] | worker [N] | api | schema" >&2
	exit 2
	;;
esac
