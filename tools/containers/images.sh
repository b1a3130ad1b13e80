# shellcheck shell=bash
# Stand-ins for the Dockerfile's two base images, made without a registry.

# make_debian_image FILE writes a minimal Debian, whose only package source is a directory with the packages
# that the Dockerfile installs.
make_debian_image() {
	install_debian "$tools/debian-bookworm-slim" apt
	cp -a "$tools/debian-bookworm-slim" slim
	rm -f slim/var/cache/apt/archives/*.deb
	cp /etc/resolv.conf /etc/hosts slim/etc
	chroot slim apt-get update -qq
	chroot slim apt-get install -qq --download-only --no-install-recommends ca-certificates curl >/dev/null
	mkdir slim/srv/packages
	mv slim/var/cache/apt/archives/*.deb slim/srv/packages
	for package in slim/srv/packages/*.deb; do
		dpkg-deb --field "$package"
		printf 'Filename: ./%s\nSize: %d\nSHA256: %s\n\n' \
			"${package##*/}" "$(stat -c %s "$package")" "$(sha256sum <"$package" | cut -d ' ' -f 1)"
	done >slim/srv/packages/Packages
	echo 'deb [trusted=yes] file:/srv/packages ./' >slim/etc/apt/sources.list
	rm -rf slim/var/lib/apt/lists/*_* slim/var/cache/apt/*.bin slim/usr/share/{doc,info,locale,man}/*
	tar -cf "$1" -C slim .
	rm -rf slim
}

# make_golang_image FILE NODE writes this machine's Go with a shell. The machines have no network and compile very
# slowly, so the image has the module cache and the build cache of a build like the Dockerfile's, which writes NODE.
make_golang_image() {
	local toolchain caches=$tools/golang-image
	toolchain=$(go env GOROOT)
	mkdir -p golang/{bin,tmp,usr/local/go} "$caches"
	chmod 1777 golang/tmp
	(
		export GOCACHE=$caches/cache GOMODCACHE=$caches/modules GOFLAGS=-modcacherw
		go -C "$checkout" mod download
		CGO_ENABLED=0 go build -C "$checkout" -buildvcs=false -trimpath -ldflags '-s -w' -o "$PWD/$2" ./cmd/tapedeck
	)
	local shell=$tools/debian-bookworm-slim
	tar -cf "$1" -C golang .
	tar -rhf "$1" -C "$shell" ./bin/sh ./lib64/ld-linux-x86-64.so.2 ./lib/x86_64-linux-gnu/libc.so.6
	tar -rf "$1" -C "$toolchain" --transform 's,^,./usr/local/go/,' \
		--exclude testdata --exclude '*_test.go' --exclude src/cmd VERSION go.env bin lib pkg src
	tar -rf "$1" -C "$caches" --transform 's,^,./go/,' cache modules
}

# import_images loads both into Docker on machine 1, under the names in the Dockerfile.
import_images() {
	local golang slim path=/usr/local/go/bin:/usr/sbin:/usr/bin:/sbin:/bin
	{
		read -r golang
		read -r slim
	} < <(awk '$1 == "FROM" { print $2 }' "$checkout/deploy/Dockerfile")
	on 1 "docker import --change 'ENV PATH=$path' debian.tar $slim"
	on 1 "docker import --change 'ENV PATH=$path GOCACHE=/go/cache GOMODCACHE=/go/modules' golang.tar $golang"
}
