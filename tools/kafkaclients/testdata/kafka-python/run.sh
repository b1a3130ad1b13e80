#!/bin/sh
# Runs the integration tests of kafka-python's source distribution against the broker in $KAFKA_URI.
# The arguments go to pytest. The version is the one in ../requirements.txt.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
tools=${TAPEDECK_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/tapedeck/tools}
release=$(grep '^kafka-python==' "$here/../requirements.txt")
dir=$tools/kafka-python-suite-$(echo "$release" | cat - "$here/requirements.txt" | cksum | cut -d ' ' -f 1)

if [ ! -f "$dir/complete" ]; then
	"python$(cat "$here/../../../../.python-version")" -m venv "$dir"
	"$dir/bin/pip" install -q --disable-pip-version-check -r "$here/requirements.txt" >&2
	"$dir/bin/pip" download -q --disable-pip-version-check --no-deps --no-binary kafka-python -d "$dir" "$release" >&2
	mkdir -p "$dir/source"
	tar -xf "$dir"/kafka_python-*.tar.gz -C "$dir/source" --strip-components 1
	touch "$dir/complete"
fi

cd "$dir/source"
# The fixtures require Kafka's installation directory to exist, even with an external broker.
export KAFKA_ROOT="$dir" PYTHONPATH="$here" PYTHONDONTWRITEBYTECODE=1
exec "$dir/bin/python" -m pytest -p external_broker -p no:cacheprovider test/integration "$@"
