# shellcheck shell=bash
# Debian machines that QEMU emulates, for the scripts that follow docs/operations/deployment.md.
# Source it in the root of the checkout. It needs root on Debian for amd64.
# Machine N has the address 10.0.0.N, and the host has 10.0.0.100.

checkout=$PWD
tools=${TAPEDECK_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/tapedeck/tools}
nodes=(1 2 3)
machines=() # the process of each
machine_packages=systemd-sysv,udev,dbus,sudo,openssh-server,ca-certificates,linux-image-cloud-amd64
published=0

fail() {
	echo "$(basename "$0" .sh): $*" >&2
	exit 1
}

step() { printf '\n== %d:%02d %s\n' $((SECONDS / 60)) $((SECONDS % 60)) "$*"; }

check_host() {
	[ "$(id -u)" = 0 ] || fail "run this as root"
	for program in debootstrap qemu-system-x86_64 qemu-img mke2fs ip ssh openssl; do
		command -v $program >/dev/null ||
			fail "$program is missing (Debian packages: debootstrap qemu-system-x86 qemu-utils e2fsprogs iproute2 openssh-client openssl)"
	done
}

# install_debian DIRECTORY PACKAGE,... installs Debian 12, unless the directory exists.
install_debian() {
	[ ! -d "$1" ] || return 0
	rm -rf "$1.partial"
	mkdir -p "$1.partial"
	unshare --mount debootstrap --variant=minbase --include="$2" bookworm "$1.partial"
	mv "$1.partial" "$1"
}

# make_tree copies $debian to ./tree, and adds the user admin, who can log in with the file key and use sudo.
make_tree() {
	cp -a "$debian" tree
	ssh-keygen -q -t ed25519 -N '' -f key
	useradd --prefix "$PWD/tree" --create-home --shell /bin/bash --password '*' admin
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
}

# make_disk SIZE turns ./tree into the disk from which all machines start.
make_disk() {
	mke2fs -q -t ext4 -d tree debian.img "$1"
	rm -rf tree
}

# make_network needs a new network namespace, so that the page's addresses reach nothing but the machines.
make_network() {
	[ "$(ip -o link show up | wc -l)" = 0 ] || fail "--isolated needs a new network namespace"
	ip link set lo up
	ip link add lan type bridge
	ip address add 10.0.0.100/24 dev lan
	ip link set lan up
	for n in "${nodes[@]}"; do
		ip tuntap add "tap$n" mode tap
		ip link set "tap$n" master lan up
	done
}

# boot N [QEMU OPTION...] starts a machine with a new copy of the disk.
boot() {
	qemu-img create -q -f qcow2 -F raw -b debian.img "n$1.img"
	qemu-system-x86_64 -accel tcg -nodefaults -display none -serial "file:n$1.console" "${@:2}" \
		-kernel "$debian/vmlinuz" -initrd "$debian/initrd.img" -append 'root=/dev/vda rw console=ttyS0 quiet' \
		-drive "file=n$1.img,if=virtio" -device virtio-rng-pci \
		-nic "tap,ifname=tap$1,script=no,downscript=no,model=virtio-net-pci,mac=52:54:00:00:00:0$1" &
	machines[$1]=$!
}

ssh_options=(-F none -i key -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null
	-o LogLevel=error -o ConnectTimeout=20 -o ServerAliveInterval=20)

# on runs a script on a machine.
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

# reboot_machines N... returns when they accept logins again.
reboot_machines() {
	local boot_id=/proc/sys/kernel/random/boot_id before=() n
	for n; do
		before[n]=$(on "$n" "cat $boot_id")
		on "$n" 'sudo systemctl reboot' || true # the connection can end first
	done
	for n; do
		await on "$n" "! grep ${before[n]} $boot_id"
	done
}

# documented SECTION N prints the Nth shell block of a section of the page.
documented() {
	awk -v section="## $1" -v want="$2" '/^## / { inside = $0 == section }
		/^```$/ { printing = 0 }
		printing { print; found = 1 }
		inside && /^```sh$/ { printing = ++blocks == want }
		END { exit !found }' "$checkout/docs/operations/deployment.md"
}

# check_cluster publishes 100 more messages to the topic orders, and reads all that were ever published.
check_cluster() {
	await tapedeck cluster wait
	seq $((published + 1)) $((published + 100)) | tapedeck pub orders
	published=$((published + 100))
	tapedeck sub "orders/after-$published" --create | cut -f 3 | sort -n | cmp - <(seq $published) ||
		fail "the topic does not hold messages 1 to $published"
}
