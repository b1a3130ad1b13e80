#!/bin/bash
# Follows "Docker Compose" and "Kubernetes" in docs/operations/deployment.md on Debian machines, which QEMU emulates.
# The commands come from the page. It needs root on Debian 12 for amd64, micromamba, and the last release.
#   containers.sh OLD    OLD is the node binary of that release
set -euo pipefail
cd "$(dirname "$0")/.."
. tools/machines.sh
. tools/containers/images.sh
. tools/containers/compose.sh
. tools/containers/kubernetes.sh
debian_packages=$machine_packages,docker.io,apparmor,containernetworking-plugins,conntrack,iproute2
debian=$tools/debian-bookworm-$(cksum <<<"$debian_packages" | cut -d ' ' -f 1)
conda_packages=(kubernetes-{server,node,client}=1.34.3 kubernetes-helm=4.2.0 etcd=3.4.16 coredns=1.8.4 docker-compose=5.5.1)
programs=$tools/kubernetes-$(cksum <<<"${conda_packages[*]}" | cut -d ' ' -f 1)

# prepare does everything that needs the network, and leaves its results in the current directory.
prepare() {
	check_host
	command -v micromamba >/dev/null || fail "micromamba is missing; it installs Kubernetes, Helm and Compose from conda-forge"
	step "install Debian, Kubernetes and Compose"
	install_debian "$debian" "$debian_packages"
	if [ ! -f "$programs/complete" ]; then
		micromamba create --quiet --yes --prefix "$programs" --override-channels --channel conda-forge "${conda_packages[@]}"
		touch "$programs/complete"
	fi
	step "make the base images"
	make_debian_image debian.tar
	make_golang_image golang.tar operator/tapedeck
	cp "$old_node" tapedeck-old
}

# add_files puts what the machines need on their disk, because copying it to an emulated machine is slow.
add_files() {
	local home=tree/home/admin
	mkdir "$home/tapedeck" "$home/old"
	git -C "$checkout" ls-files -z | tar -c -C "$checkout" --null -T - | tar -x -C "$home/tapedeck"
	cp debian.tar golang.tar "$home"
	cp tapedeck-old "$home/old/tapedeck"
	chown -R --reference "$home" "$home"
	cp operator/tapedeck "$programs"/bin/kube{let,-proxy} tree/usr/local/bin
	install -D "$programs/bin/docker-compose" tree/usr/local/lib/docker/cli-plugins/docker-compose
	usermod --prefix "$PWD/tree" --append --groups docker admin
	systemctl --quiet --root tree disable docker.service docker.socket containerd.service
}

stop_all() {
	if [ $? != 0 ]; then
		step "the end of the logs"
		tail -n 20 ./*.log ./*.console || true
		"$show_logs" || true
	fi
	# shellcheck disable=SC2046 # one argument per process
	kill $(jobs -p)
	wait
}

if [ "${1-}" != --isolated ]; then
	old_node=$(realpath -e "${1:?usage: containers.sh OLD}")
	work=$(mktemp -d)
	trap 'rm -rf "$work"' EXIT
	cd "$work"
	prepare
	unshare --net bash "$checkout/tools/containers.sh" --isolated "$work" "$SECONDS"
	exit
fi
make_network
cd "$2"
SECONDS=$3
unset "${!TAPEDECK_@}"
PATH=$PWD/operator:$programs/bin:$PATH
make_tree
add_files
make_disk 12G
trap stop_all EXIT

show_logs=compose_logs
test_compose
show_logs=kubernetes_logs
test_kubernetes
step "passed"
