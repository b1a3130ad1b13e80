#!/bin/sh
# Runs a program with a pinned client library, which it installs in the tool cache on first use.
#   run.sh python FILE [ARGUMENT...]
#   run.sh node FILE
#   run.sh python-lint
#   run.sh java CLASS [ARGUMENT...]
set -eu
language=$1
shift
here=$(cd "$(dirname "$0")" && pwd)
tools=${TAPEDECK_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/tapedeck/tools}

case $language in
python | python-lint)
	dir=$tools/kafka-clients-python-$(cksum <"$here/requirements.txt" | cut -d ' ' -f 1)
	if [ ! -f "$dir/complete" ]; then
		python3 -m venv "$dir"
		"$dir/bin/pip" install -q --no-compile --disable-pip-version-check -r "$here/requirements.txt" >&2
		touch "$dir/complete"
	fi
	[ "$language" = python-lint ] || {
		program=$1
		shift
		exec "$dir/bin/python" -u "$here/$program" "$@"
	}
	config=$here/../../pubsubtest/testdata/python/ruff.toml
	"$dir/bin/ruff" check --no-cache --config "$config" "$here"
	exec "$dir/bin/ruff" format --no-cache --diff --config "$config" "$here"
	;;
node)
	version=2.2.4
	dir=$tools/kafkajs-$version
	if [ ! -f "$dir/complete" ]; then
		npm install --prefix "$dir" --ignore-scripts --no-audit --no-fund --no-update-notifier "kafkajs@$version" >&2
		touch "$dir/complete"
	fi
	NODE_PATH=$dir/node_modules exec node "$here/$1"
	;;
java)
	jars=$(sh "$here/../../../bench/peers/kafka.sh")
	exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -cp "$jars/*" "$@"
	;;
*)
	echo "usage: run.sh python|node|java PROGRAM" >&2
	exit 2
	;;
esac
