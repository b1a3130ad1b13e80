#!/bin/sh
# Prints the path of a pinned development tool, and installs it first if needed.
#   tool.sh golangci-lint | apidiff | versitygw | nfpm | rclone
# Tools are kept by version in $TAPEDECK_TOOLS (default: ~/.cache/tapedeck/tools),
# so checkouts share them and their dependencies stay out of go.mod.
set -eu

case ${1-} in
golangci-lint) package=github.com/golangci/golangci-lint/v2/cmd/golangci-lint version=v2.15.0 ;;
apidiff) package=golang.org/x/exp/cmd/apidiff version=v0.0.0-20261121134650-e1094eeca1b5 ;;
versitygw) package=github.com/versity/versitygw/cmd/versitygw version=v1.8.0 ;;
nfpm) package=github.com/goreleaser/nfpm/v2/cmd/nfpm version=v2.43.0 ;;
rclone) package= version=$(awk '/rclone\/rclone v/ { print $NF }' "$(dirname "$0")/rclone/go.mod") ;;
*)
	echo "usage: tool.sh golangci-lint | apidiff | versitygw | nfpm | rclone" >&2
	exit 2
	;;
esac

# The linters read the compiler's export data, so tools are built per Go version.
cd "$(dirname "$0")/.."
toolchain=$(go env GOVERSION | cut -d' ' -f1)
dir=${TAPEDECK_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/tapedeck/tools}/$1-$version-$toolchain
if [ ! -x "$dir/$1" ]; then
	echo "installing $1 $version in $dir" >&2
	mkdir -p "$dir"
	staging=$(mktemp -d "$dir/staging.XXXXXX")
	trap 'rm -rf "$staging"' EXIT
	export GOTOOLCHAIN="$toolchain" GOBIN="$staging"
	if [ -n "$package" ]; then
		go install "$package@$version" >&2
	else
		go install -C "tools/$1" -buildvcs=false . >&2
	fi
	mv "$staging/$1" "$dir/$1"
fi
echo "$dir/$1"
