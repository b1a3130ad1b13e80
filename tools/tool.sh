#!/bin/sh
# Prints the path of a pinned development tool, and installs it first if needed.
#   tool.sh golangci-lint | versitygw | nfpm | rclone | helm | grpcurl
# Tools are kept by version in $TAPEDECK_TOOLS (default: ~/.cache/tapedeck/tools),
# so checkouts share them and their dependencies stay out of go.mod.
set -eu

conda= # the package on conda-forge
case ${1-} in
golangci-lint) package=github.com/golangci/golangci-lint/v2/cmd/golangci-lint version=v2.16.0 conda=golangci-lint ;;
helm) package=helm.sh/helm/v4/cmd/helm version=v4.2.0 conda=kubernetes-helm ;;
grpcurl) package=github.com/fullstorydev/grpcurl/cmd/grpcurl version=v1.9.3 conda=grpcurl ;;
versitygw) package=github.com/versity/versitygw/cmd/versitygw version=v1.12.0 ;;
nfpm) package=github.com/goreleaser/nfpm/v2/cmd/nfpm version=v2.49.1 ;;
rclone) package= version=$(awk '/rclone\/rclone v/ { print $NF }' "$(dirname "$0")/rclone/go.mod") ;;
*)
	echo "usage: tool.sh golangci-lint | versitygw | nfpm | rclone | helm | grpcurl" >&2
	exit 2
	;;
esac

# download puts conda-forge's binary into $staging, which saves minutes of compiling.
download() {
	[ -n "$conda" ] && command -v micromamba >/dev/null || return 1
	micromamba create -q -y -p "$staging/env" -c conda-forge "$conda=${version#v}" >&2 || return 1
	# The linter cannot read the standard library of a later Go release than its own.
	[ "$1" != golangci-lint ] || "$staging/env/bin/$1" version | grep -qF " ${toolchain%.*}." || return 1
	cp "$staging/env/bin/$1" "$staging"
}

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
		download "$1" || go install "$package@$version" >&2
	else
		go install -C "tools/$1" -buildvcs=false . >&2
	fi
	mv "$staging/$1" "$dir/$1"
fi
echo "$dir/$1"
