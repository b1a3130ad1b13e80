#!/bin/bash
# Follows "Debian and systemd" in docs/operations/deployment.md on three Debian machines, which QEMU emulates.
# The commands come from the page. It needs root on Debian for amd64, and the git history.
#   systemd.sh            build the packages of this checkout and of the last release, and test them
#   systemd.sh OLD NEW    test two .deb files
set -euo pipefail
cd "$(dirname "$0")/.."
. tools/machines.sh
debian=$tools/debian-bookworm

# prepare does everything that needs the network, and leaves its results in $work.
prepare() {
	check_host
	install_debian "$debian" "$machine_packages"
	mkdir "$work/old" "$work/new"
	if [ $# = 2 ]; then
		cp "$1" "$work/old"
		cp "$2" "$work/new"
		return
	fi
	git clone -q --no-checkout . "$work/release"
	git -C "$work/release" checkout -q "$(tail -n 1 tools/released/releases.txt | cut -d ' ' -f 2)"
	sh "$work/release/tools/dist.sh" "$work/old" linux/amd64
	sh tools/dist.sh "$work/new" linux/amd64
}

block() { documented 'Debian and systemd' "$1"; }

# install_node follows the page on one node, with the package in a directory. A script stands in for the user's editor.
install_node() {
	cat >editor <<END
#!/bin/sh
sed -Ei -e 's/# ([a-z-]+: )/\1/; s/id: n1/id: n$1/; s/node-n1/node-n$1/; s/listen: .*/listen: 10.0.0.$1:7070/' \
	-e 's/^( +)n1: .*/\1n1: 10.0.0.1:7070\n\1n2: 10.0.0.2:7070\n\1n3: 10.0.0.3:7070/' "\$@"
END
	chmod +x editor
	copy_to "$1" "$2"/*.deb editor secrets/ca.crt "secrets/node-n$1".* secrets/*.token
	on "$1" "export SUDO_EDITOR=./editor; $(block 2 | sed "s/node-n1/node-n$1/g")"
}

property() { on "$1" "systemctl show --value --property $2 tapedeck"; }

test_install() {
	step "install the last release on n1 and n2, and this checkout on n3"
	eval "$(block 1)"
	install_node 1 old
	install_node 2 old
	install_node 3 new
	await eval "$(block 3)" # emulated nodes can need longer than the command's timeout
	export TAPEDECK_SERVER=10.0.0.1:7070,10.0.0.2:7070,10.0.0.3:7070
	await tapedeck cluster wait
	tapedeck topic create orders --partitions 3
	check_cluster
	if TAPEDECK_TOKEN_FILE='' tapedeck topic list; then
		fail "the cluster serves a client without a token"
	fi
}

test_upgrade() {
	for n in 1 2; do
		step "upgrade n$n"
		pid=$(property $n MainPID)
		on $n 'rm ./*.deb'
		copy_to $n new/*.deb
		on $n "$(block 4 | head -n 1)"
		[ "$(property $n MainPID)" = "$pid" ] || fail "the package restarted n$n"
		on $n "$(block 4 | tail -n +2)"
		check_cluster
	done
	tapedeck cluster upgrade
	tapedeck cluster version
	check_cluster
}

restarted() { [ "$(property "$1" NRestarts)" = 1 ]; }

test_kill() {
	step "kill -9 on n1"
	on 1 "sudo kill -9 $(property 1 MainPID)"
	await restarted 1
	check_cluster
}

test_reboot() {
	step "reboot all nodes"
	reboot_machines "${nodes[@]}"
	check_cluster
	for n in "${nodes[@]}"; do
		[ "$(property "$n" NRestarts)" = 0 ] || fail "the first start after the reboot failed on n$n"
		on "$n" "sudo journalctl --boot -1 --unit tapedeck | grep 'Deactivated successfully'"
	done
}

test_removal() {
	step "purge the package on all nodes, and install it again"
	for n in "${nodes[@]}"; do
		on "$n" "$(block 5 | sed 's/apt purge/& --yes/')"
		[ "$(property "$n" ActiveState)" = inactive ] || fail "the service still runs on n$n"
		on "$n" 'test ! -e /usr/bin/tapedeck; test ! -e /etc/tapedeck/tapedeck.yaml; sudo test -d /var/lib/tapedeck/journal'
	done
	for n in "${nodes[@]}"; do
		install_node "$n" new
	done
	check_cluster
}

stop_machines() {
	if [ $? != 0 ]; then
		for n in "${nodes[@]}"; do
			step "the end of n$n's log"
			on "$n" 'sudo journalctl --unit tapedeck --lines 30' || tail -n 30 "n$n.console" || true
		done
	fi
	kill "${machines[@]}"
	wait
}

if [ "${1-}" != --isolated ]; then
	work=$(mktemp -d)
	trap 'rm -rf "$work"' EXIT
	prepare "$@"
	unshare --net bash tools/systemd.sh --isolated "$work"
	exit
fi
make_network
work=$2
cd "$work"
unset "${!TAPEDECK_@}"
dpkg-deb -x new/*.deb operator
PATH=$work/operator/usr/bin:$PATH

step "boot three machines"
make_tree
make_disk 4G
trap stop_machines EXIT
for n in "${nodes[@]}"; do
	boot "$n" -m 1024
done
for n in "${nodes[@]}"; do
	await on "$n" true
done
on 1 'systemctl --version | sed -n 1p; cat /etc/debian_version'

test_install
test_upgrade
test_kill
test_reboot
test_removal
step "passed"
