#!/bin/sh
# Prints the directory of Kafka's jars, and downloads them with Maven first if needed.
# An argument names another pom.xml. The jars are cached in $TAPEDECK_TOOLS (default: ~/.cache/tapedeck/tools).
set -eu

pom=${1:-$(dirname "$0")/pom.xml}
dir=${TAPEDECK_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/tapedeck/tools}/kafka-$(cksum <"$pom" | cut -d' ' -f1)
if [ ! -d "$dir/jars" ]; then
	if ! command -v mvn >/dev/null; then
		echo "skipping Kafka: it needs Maven and Java 25 or later" >&2
		exit 0
	fi
	echo "downloading Kafka to $dir" >&2
	mkdir -p "$dir"
	staging=$(mktemp -d "$dir/staging.XXXXXX")
	trap 'rm -rf "$staging"' EXIT
	cp "$pom" "$staging/pom.xml"
	mvn -B -q -f "$staging/pom.xml" org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies >&2
	mv "$staging/target/dependency" "$dir/jars"
fi
echo "$dir/jars"
