#!/bin/bash
# Times tapedeck apply for many topics, each with two subscriptions and two rules, on three nodes with TLS and
# authentication.
#   bench-apply.sh PROGRAM [TOPICS [FIRST_PORT]]
set -euo pipefail
tapedeck=$(realpath "$1") topics=${2:-1000} port=${3:-17070}
work=$(mktemp -d) nodes=()
trap 'kill "${nodes[@]}"; wait; rm -rf "$work"' EXIT
cd "$work"
umask 077

# each prints a line for every topic, with its number in place of N.
each() { seq "$topics" | sed "s|.*|${1//N/\&}|"; }
{
	echo topics:
	each '- {name: tN, retention: 30d}'
	echo subscriptions:
	each '- {name: tN/a, ack-deadline: 1m}'
	each '- {name: tN/b, mode: shared}'
	echo rules:
	each '- {principal: appN, permissions: [publish, consume], resource: tN}'
} >cluster.yaml

"$tapedeck" certs create --dir certs --node n0=127.0.0.1 --node n1=127.0.0.1 --node n2=127.0.0.1 >/dev/null
openssl rand -hex 32 >admin.token
for n in 0 1 2; do
	"$tapedeck" serve --id n$n --data data/n$n --listen "127.0.0.1:$((port + n))" \
		--peers "n0=127.0.0.1:$port,n1=127.0.0.1:$((port + 1)),n2=127.0.0.1:$((port + 2))" \
		--tls-ca certs/ca.crt --tls-cert certs/node-n$n.crt --tls-key certs/node-n$n.key \
		--admin-token-file admin.token --log-level error >/dev/null 2>n$n.log &
	nodes+=($!)
done
export TAPEDECK_SERVER=https://127.0.0.1:$port TAPEDECK_TLS_CA=certs/ca.crt TAPEDECK_TOKEN_FILE=admin.token
"$tapedeck" cluster wait >/dev/null || { cat n?.log >&2 && exit 1; }

TIMEFORMAT='  %1R s'
time "$tapedeck" apply -f cluster.yaml >/dev/null
time "$tapedeck" apply -f cluster.yaml --dry-run --prune '*'
