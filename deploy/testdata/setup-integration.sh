#!/bin/sh
# Installs Prometheus, Helm and the validators in the tool cache, and prints their PATH.
# Debian packages are only unpacked, so no service is installed or started.
set -eu
cd "$(dirname "$0")/../.."
kubernetes_validate=1.37.0 check_jsonschema=0.40.0 dockerfile_utils=0.16.3
helm=$(sh tools/tool.sh helm)
dir=${TAPEDECK_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/tapedeck/tools}
dir=$dir/deploy-$kubernetes_validate-$check_jsonschema-$dockerfile_utils

if [ ! -f "$dir/complete" ]; then
	sh tools/toolchains.sh python
	mkdir -p "$dir"
	cd "$dir"
	[ "$(id -u)" != 0 ] || apt-get update -qq
	apt-get download -qq prometheus
	dpkg-deb -x prometheus_*.deb .
	if [ ! -x usr/bin/promtool ]; then # a separate package in later Debian releases
		apt-get download -qq promtool
		dpkg-deb -x promtool_*.deb .
	fi
	rm ./*.deb
	python3 -m venv venv
	venv/bin/pip install -q --no-compile --disable-pip-version-check \
		"kubernetes-validate==$kubernetes_validate" "check-jsonschema==$check_jsonschema"
	npm install --silent --no-audit --no-fund --ignore-scripts --prefix . "dockerfile-utils@$dockerfile_utils"
	touch complete
fi >&2
for program in systemd-analyze systemd-sysusers curl openssl; do
	command -v $program >/dev/null || {
		echo "setup: the deployment tests need $program (Debian packages: systemd curl openssl)" >&2
		exit 1
	}
done
echo "$dir/usr/bin:$dir/venv/bin:$dir/node_modules/.bin:${helm%/*}"
