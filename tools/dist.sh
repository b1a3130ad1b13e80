#!/bin/sh
# Builds an archive for each platform, a .deb for each Linux platform, and SHA256SUMS.
#   dist.sh DIRECTORY OS/ARCH...
# $VERSION overrides the release number in the names of the packages. $MAINTAINER fills in that field of the .deb.
set -eu
umask 022

fail() {
	echo "dist: $*" >&2
	exit 2
}

[ $# -ge 2 ] || fail "usage: dist.sh DIRECTORY OS/ARCH..."
out=$1
shift
for platform; do
	case $platform in
	linux/amd64 | linux/arm64 | darwin/amd64 | darwin/arm64) ;;
	*) fail "unsupported platform $platform; use linux or darwin with amd64 or arm64, as in linux/amd64" ;;
	esac
done
mkdir -p "$out"
out=$(cd "$out" && pwd)
cd "$(dirname "$0")/.."
checkout=$PWD

VERSION=${VERSION:-$(sed -n 's/^const Number = "\(.*\)"$/\1/p' internal/release/release.go)}
version=${VERSION#v}
case $version in
'' | [!0-9]* | *[!0-9A-Za-z.+-]*) fail "invalid VERSION $VERSION; use a form such as 1.2.3 or 1.2.3-rc1" ;;
esac

staging=$(mktemp -d)
trap 'rm -rf "$staging"' EXIT
mkdir "$staging/out"
case $(tar --version) in
*GNU*) owner='--owner=0 --group=0' sha256=sha256sum ;;
*) owner='--uid 0 --gid 0' sha256='shasum -a 256' ;;
esac

for platform; do
	os=${platform%/*} arch=${platform#*/}
	name=tapedeck_${version}_${os}_$arch
	tree=$staging/$name
	mkdir -p "$tree/deploy/monitoring"
	CGO_ENABLED=0 GOOS=$os GOARCH=$arch "${GO:-go}" build -buildvcs=auto -trimpath -ldflags '-s -w' -o "$tree/" \
		./cmd/tapedeck ./cmd/tapedeck-sim
	cp -R README.md CHANGELOG.md DESIGN.md docs "$tree"
	# Files are named one by one, because users keep keys and tokens next to them.
	(cd deploy/monitoring && cp alerts.yml dashboard.json prometheus.yml "$tree/deploy/monitoring")
	cp deploy/kafka-migrate.sh "$tree/deploy"
	"${GO:-go}" run ./tools/unlink "$tree"
	chmod -R go+rX "$tree"
	# shellcheck disable=SC2086 # several options
	tar $owner -C "$staging" -czf "$staging/out/$name.tar.gz" "$name"

	[ "$os" = linux ] || continue
	nfpm=$(sh tools/tool.sh nfpm)
	cp -R "$checkout/deploy/deb" "$tree"
	# Debian sorts 1.2.3~rc1 before 1.2.3.
	(cd "$tree" && ARCH=$arch VERSION=$(echo "$version" | tr - '~') MAINTAINER=${MAINTAINER:-unspecified} \
		"$nfpm" package --config deb/nfpm.yaml --packager deb --target "$staging/out/" >/dev/null)
done

cd "$staging/out"
$sha256 tapedeck_* >SHA256SUMS
mv tapedeck_* SHA256SUMS "$out"
cat "$out/SHA256SUMS"
