#!/bin/bash
# Follows "Debian and systemd" in docs/operations/deployment.md on three Debian machines, which QEMU emulates.
# The commands come from the page. It needs root on Debian for amd64, and the git history.
#   systemd.sh            build the packages of this checkout and of the last release, and test them
#   systemd.sh OLD NEW    test two .deb files
set -euo pipefail
cd "$(dirname "$0")/.."
checkout=$PWD
debian=${TAPEDECK_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/tapedeck/tools}/debian-bookworm
nodes=(1 2 3)

fail() {
	echo "systemd: $*" >&2
	exit 1
}

step() { printf '\n== %d:%02d %s\n' $((SECONDS / 60)) $((SECONDS % 60)) "$*"; }

# prepare does everything that needs the network, and leaves its results in $work.
prepare() {
	[ "$(id -u)" = 0 ] || fail "run this as root"
	for program in debootstrap qemu-system-x86_64 qemu-img mke2fs ip ssh openssl; do
		command -v $program >/dev/null ||
			fail "$program is missing (Debian packages: debootstrap qemu-system-x86 qemu-utils e2fsprogs iproute2 openssh-client openssl)"
	done
	if [ ! -d "$debian" ]; then
		rm -rf "$debian.partial"
		mkdir -p "$debian.partial"
		unshare --mount debootstrap --variant=minbase \
			--include=systemd-sysv,udev,dbus,sudo,openssh-server,ca-certificates,linux-image-cloud-amd64 bookworm "$debian.partial"
		mv "$debian.partial" "$debian"
	fi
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

# make_image writes a disk with Debian and the user admin, who can log in with the file key and use sudo.
make_image() {
	cp -a "$debian" tree
	ssh-keygen -q -t ed25519 -N '' -f key
	useradd --prefix "$work/tree" --create-home --shell /bin/bash --password '*' admin
	echo 'admin ALL=(ALL) NOPASSWD: ALL' >tree/etc/sudoers.d/admin
	install -m 644 key.pub tree/etc/ssh/admin.pub
	echo 'AuthorizedKeysFile /etc/ssh/%u.pub' >tree/etc/ssh/sshd_config.d/admin.conf
	echo node >tree/etc/hostname
	echo '127.0.0.1 localhost node' >tree/etc/hosts
	: >tree/etc/resolv.conf
	: >tree/etc/apt/sources.list
	rm -f tree/var/lib/apt/lists/*_* tree/var/cache/apt/archives/*.deb
	for n in "${nodes[@]}"; do
		printf '[Match]\nMACAddress=52:54:00:00:00:0%d\n[Network]\nAddress=10.0.0.%d/24\nLinkLocalAddressing=no\n' \
			"$n" "$n" >"tree/etc/systemd/network/n$n.network"
	done
	systemctl --quiet --root tree enable systemd-networkd
	mke2fs -q -t ext4 -d tree debian.img 4G
	rm -rf tree
}

boot() {
	ip tuntap add "tap$1" mode tap
	ip link set "tap$1" master lan up
	qemu-img create -q -f qcow2 -F raw -b debian.img "n$1.img"
	qemu-system-x86_64 -accel tcg -m 1024 -nodefaults -display none -serial "file:n$1.console" \
		-kernel "$debian/vmlinuz" -initrd "$debian/initrd.img" -append 'root=/dev/vda rw console=ttyS0 quiet' \
		-drive "file=n$1.img,if=virtio" -device virtio-rng-pci \
		-nic "tap,ifname=tap$1,script=no,downscript=no,model=virtio-net-pci,mac=52:54:00:00:00:0$1" &
	machines+=($!)
}

ssh_options=(-F none -i key -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null
	-o LogLevel=error -o ConnectTimeout=20 -o ServerAliveInterval=20)

# on runs a script on a node.
on() { ssh -n "${ssh_options[@]}" "admin@10.0.0.$1" "set -euo pipefail; export DEBIAN_FRONTEND=noninteractive; $2"; }

copy_to() { scp -q "${ssh_options[@]}" "${@:2}" "admin@10.0.0.$1:"; }

# await repeats a command for up to five minutes.
await() {
	local deadline=$((SECONDS + 300))
	until "$@" >await.log 2>&1; do
		[ $SECONDS -lt $deadline ] || fail "timed out: $*: $(cat await.log)"
		sleep 2
	done
}

# documented prints the Nth shell block of the page's section.
documented() {
	awk -v want="$1" '/^## / { inside = $0 == "## Debian and systemd" }
		/^```$/ { printing = 0 }
		printing { print; found = 1 }
		inside && /^```sh$/ { printing = ++blocks == want }
		END { exit !found }' "$checkout/docs/operations/deployment.md"
}

# install_node follows the page on one node, with the package in a directory. A script stands in for the user's editor.
install_node() {
	cat >editor <<END
#!/bin/sh
sed -Ei -e 's/# ([a-z-]+: )/\1/; s/id: n1/id: n$1/; s/node-n1/node-n$1/; s/listen: .*/listen: 10.0.0.$1:7070/' \
	-e 's/^( +)n1: .*/\1n1: 10.0.0.1:7070\n\1n2: 10.0.0.2:7070\n\1n3: 10.0.0.3:7070/' "\$@"
END
	chmod +x editor
	copy_to "$1" "$2"/*.deb editor secrets/ca.crt "secrets/node-n$1".* secrets/*.token
	on "$1" "export SUDO_EDITOR=./editor; $(documented 2 | sed "s/node-n1/node-n$1/g")"
}

property() { on "$1" "systemctl show --value --property $2 tapedeck"; }

# check_cluster publishes 100 more messages, and reads all that were ever published.
check_cluster() {
	await tapedeck cluster wait
	seq $((published + 1)) $((published + 100)) | tapedeck pub orders
	published=$((published + 100))
	tapedeck sub "orders/after-$published" --create | cut -f 3 | sort -n | cmp - <(seq $published) ||
		fail "the topic does not hold messages 1 to $published"
}

test_install() {
	step "install the last release on n1 and n2, and this checkout on n3"
	eval "$(documented 1)"
	install_node 1 old
	install_node 2 old
	install_node 3 new
	await eval "$(documented 3)" # emulated nodes can need longer than the command's timeout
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
		on $n "$(documented 4 | head -n 1)"
		[ "$(property $n MainPID)" = "$pid" ] || fail "the package restarted n$n"
		on $n "$(documented 4 | tail -n +2)"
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
	local boot_id=/proc/sys/kernel/random/boot_id before=()
	for n in "${nodes[@]}"; do
		before[n]=$(on "$n" "cat $boot_id")
		on "$n" 'sudo systemctl reboot' || true # the connection can end first
	done
	for n in "${nodes[@]}"; do
		await on "$n" "! grep ${before[n]} $boot_id"
	done
	check_cluster
	for n in "${nodes[@]}"; do
		[ "$(property "$n" NRestarts)" = 0 ] || fail "the first start after the reboot failed on n$n"
		on "$n" "sudo journalctl --boot -1 --unit tapedeck | grep 'Deactivated successfully'"
	done
}

test_removal() {
	step "purge the package on all nodes, and install it again"
	for n in "${nodes[@]}"; do
		on "$n" "$(documented 5 | sed 's/apt purge/& --yes/')"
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

# The machines and their operator share a network namespace, so the page's addresses reach nothing else.
if [ "${1-}" != --isolated ]; then
	work=$(mktemp -d)
	trap 'rm -rf "$work"' EXIT
	prepare "$@"
	unshare --net bash tools/systemd.sh --isolated "$work"
	exit
fi
[ "$(ip -o link show up | wc -l)" = 0 ] || fail "--isolated needs a new network namespace"
work=$2
cd "$work"
unset "${!TAPEDECK_@}"
dpkg-deb -x new/*.deb operator
PATH=$work/operator/usr/bin:$PATH
machines=() published=0

step "boot three machines"
make_image
ip link add lan type bridge
ip address add 10.0.0.100/24 dev lan
ip link set lan up
trap stop_machines EXIT
for n in "${nodes[@]}"; do
	boot "$n"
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
