#!/bin/sh
# Installs Kubernetes' control plane and kubectl from conda-forge in the tool cache, and prints their directory.
set -eu
kubernetes=1.34.3 etcd=3.4.16
dir=${TAPEDECK_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/tapedeck/tools}/kubernetes-control-plane-$kubernetes-$etcd
if [ ! -f "$dir/complete" ]; then
	command -v micromamba >/dev/null || {
		echo "setup: micromamba is missing; it installs Kubernetes from conda-forge"
		exit 1
	}
	micromamba create --quiet --yes --prefix "$dir" --override-channels --channel conda-forge \
		"kubernetes-server=$kubernetes" "kubernetes-client=$kubernetes" "etcd=$etcd"
	touch "$dir/complete"
fi >&2
echo "$dir/bin"
