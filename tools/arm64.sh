#!/bin/sh
# Runs the arm64 build under qemu-user, on Linux on amd64: the demo, the storage tests, a data directory that both
# architectures write in turn, and simulator seeds, whose traces must equal those on amd64.
#
# The emulator keeps the host's memory ordering, page size and kernel, so it cannot show a bug that depends on those.
#
# Usage: tools/arm64.sh FROM..TO
set -eu

go=${GO:-go}
seeds=${1:?usage: tools/arm64.sh FROM..TO}
emulator=qemu-aarch64
temp=$(mktemp -d)
cluster= # its process ID, while it runs
trap '[ -z "$cluster" ] || kill -KILL "$cluster"; rm -rf "$temp"' EXIT
trap 'exit 130' INT TERM

fail() {
	echo "arm64: $*" >&2
	exit 1
}

install_emulator() {
	if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
		fail "$emulator is missing; install qemu-user, or run this as root on Debian"
	fi
	apt-get update -qq
	# The recommended package would register the emulator with the kernel.
	DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends qemu-user >/dev/null
}

# on ARCH PROGRAM [ARGUMENTS] replaces the shell with a program, so call it in a subshell or pipeline.
on() {
	arch=$1 program=$temp/$1/$2
	shift 2
	[ "$arch" = amd64 ] || exec $emulator "$program" "$@"
	exec "$program" "$@"
}

# On arm64 the compiler may compute x*y + z with one rounding instead of two. Few seeds would show the difference.
check_rounding() {
	$go tool objdump -s "^$($go list -m)/" "$temp/arm64/tapedeck-sim" >"$temp/code"
	grep -q FMULD "$temp/code" || fail "the disassembly has no floating-point code"
	if grep -E 'FN?M(ADD|SUB)[DS]' "$temp/code"; then
		fail "these lines multiply and add in one instruction; write the product as float64(x*y)"
	fi
}

start_cluster() {
	: >"$temp/ready"
	on "$1" tapedeck dev --listen "127.0.0.1:${PORT:-17470}" --data "$temp/data" --segment-size 1MiB >"$temp/ready" &
	cluster=$!
	for _ in $(seq 120); do
		server=$(sed -n '1s/^ready //p' "$temp/ready")
		[ -z "$server" ] || return 0
		kill -0 "$cluster" 2>/dev/null || { cluster= && fail "the cluster on $1 has exited; PORT=N selects other ports"; }
		sleep 1
	done
	fail "the cluster on $1 is not ready after two minutes"
}

# A kill leaves the journal to be replayed by the other architecture.
kill_cluster() {
	kill -KILL "$cluster"
	wait "$cluster" 2>/dev/null || true
	cluster=
}

# client ARCH COMMAND [ARGUMENTS]
client() (
	arch=$1
	shift
	on "$arch" tapedeck "$@" --server "$server" --timeout 1m
)

# Compression and checksums have assembly code for each architecture. The messages fill more than one segment.
publish() {
	for compression in none zstd s2; do
		seq -f "$1 $compression %0500g" 3000 | tee -a "$temp/published" |
			client "$1" pub orders --compression $compression
	done
}

read_back() {
	(on "$1" tapedeck verify --data "$temp/data/n1")
	start_cluster "$1"
	client "$1" sub "orders/on-$1" --create --format payload --wait 1s >"$temp/read"
	cmp "$temp/published" "$temp/read" || fail "$1 has read other messages than were published"
	echo "$1 has read all $(wc -l <"$temp/read") messages"
}

exchange_directory() {
	start_cluster amd64
	client amd64 topic create orders --partitions 1
	publish amd64
	kill_cluster
	read_back arm64
	publish arm64
	kill_cluster
	read_back amd64
	kill_cluster
}

compare_seeds() {
	compared=0
	for seed in $(seq "${seeds%..*}" "${seeds#*..}"); do
		for arch in amd64 arm64; do
			(on $arch tapedeck-sim run --seed "$seed" --quiet) >"$temp/run" || fail "on $arch: $(cat "$temp/run")"
			grep '^trace ' "$temp/run" >"$temp/$arch/trace"
		done
		diff "$temp/amd64/trace" "$temp/arm64/trace" || fail "seed $seed differs; compare the output of run --trace"
		echo "seed $seed: $(cat "$temp/arm64/trace")"
		compared=$((compared + 1))
	done
	[ $compared -gt 0 ] || fail "$seeds is not a range of seeds, such as 1..8"
}

[ "$(uname -sm)" = "Linux x86_64" ] || fail "this needs Linux on amd64"
command -v $emulator >/dev/null || install_emulator
for arch in amd64 arm64; do
	GOARCH=$arch $go build -o "$temp/$arch/" ./cmd/tapedeck ./cmd/tapedeck-sim
done

echo "== demo"
(on arm64 tapedeck demo)
echo "== storage tests, and the data directories of the releases"
# The skipped test requires a write that syncs by itself, and qemu-user 7.2 has no pwritev2.
GOARCH=arm64 $go test -vet=off -timeout 30m -exec $emulator -skip '^TestALongerFileIsSyncedByItself$' ./disk/...
GOARCH=arm64 $go test -vet=off -exec $emulator -run '^TestDirectoriesOpen$' ./tools/fixtures
echo "== a data directory from amd64 to arm64 and back"
exchange_directory
echo "== seeds $seeds"
check_rounding
compare_seeds
echo "arm64: passed"
