#!/bin/sh
# Runs a program with a pinned client library, which it installs in the tool cache on first use.
#   run.sh python FILE [ARGUMENT...]
#   run.sh node FILE
#   run.sh java CLASS|PATH.java [ARGUMENT...]
#   run.sh typescript FILE [ARGUMENT...]
#   run.sh python-install|python-lint|java-lint|typescript-lint
# A FILE is relative to this directory. Java and TypeScript are compiled once, because tests restart them often.
# PYTHON_PACKAGE=NAME==VERSION gives Python that package instead of those in requirements.txt.
# PYTHON_INTERPRETER replaces python3 for a package that needs an older Python.
set -eu
language=$1
shift
here=$(cd "$(dirname "$0")" && pwd)
tools=${TAPEDECK_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/tapedeck/tools}

# build_once DIR COMMAND... runs the command in a staging directory that then becomes DIR/out, unless that exists.
# Parallel runs, and those that a test kills, therefore never leave half of a build there.
build_once() {
	target=$1
	shift
	[ ! -f "$target/out/complete" ] || return 0
	mkdir -p "$target"
	staging=$(mktemp -d "$target/staging.XXXXXX")
	mkdir "$staging/out"
	(cd "$staging/out" && "$@" >&2 && touch complete) && { mv "$staging/out" "$target" 2>/dev/null || true; }
	rm -rf "$staging"
	[ -f "$target/out/complete" ]
}

checksum() { cat "$@" | cksum | cut -d ' ' -f 1; }

install_packages() { cp "$1/.npmrc" "$1/package.json" "$1/package-lock.json" . && npm ci --ignore-scripts; }

# The environment is moved afterwards. That breaks its scripts, such as bin/pip, but not bin/python or bin/ruff.
install_python() {
	"${PYTHON_INTERPRETER:-python3}" -m venv . && bin/pip install -q --no-compile --disable-pip-version-check "$@"
}

install_checkstyle() {
	cp "$1" . && mvn -q -B -P lint -DoutputDirectory=jars \
		org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies
}

# Node.js and tsc resolve imports relative to the importing file, so the sources are copied next to the packages.
compile_typescript() { cp "$1"/*.ts "$1"/*.js "$1"/*.json . && ln -s "$2" node_modules && node_modules/.bin/tsc; }

case $language in
python | python-install | python-lint)
	if [ -n "${PYTHON_PACKAGE-}" ]; then
		environment=$tools/kafka-clients-python-$PYTHON_PACKAGE
		build_once "$environment" install_python --only-binary :all: "$PYTHON_PACKAGE"
	else
		environment=$tools/kafka-clients-python-$(checksum "$here/requirements.txt")
		build_once "$environment" install_python -r "$here/requirements.txt"
	fi
	dir=$environment/out
	[ "$language" != python-install ] || exit 0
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
	build_once "$dir" npm install --prefix . --ignore-scripts --no-audit --no-fund --no-update-notifier "kafkajs@$version"
	NODE_PATH=$dir/out/node_modules exec node "$here/$1"
	;;
java)
	jars=$(sh "$here/../../../bench/peers/kafka.sh")
	class_path=$jars/*
	class=$1
	shift
	if [ "${class%.java}" != "$class" ]; then
		source=$(cd "$(dirname "$class")" && pwd)/$(basename "$class")
		class=$(basename "$source" .java)
		dir=$(dirname "$jars")/classes-$(checksum "$source")
		build_once "$dir" javac -J-XX:TieredStopAtLevel=1 -proc:none -cp "$class_path" -d . "$source"
		class_path=$dir/out:$class_path
	fi
	exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dorg.slf4j.simpleLogger.defaultLogLevel=warn \
		-cp "$class_path" "$class" "$@"
	;;
java-lint)
	pom=$here/../../pubsubtest/testdata/java/pom.xml # pins Checkstyle
	dir=$tools/checkstyle-$(checksum "$pom")
	build_once "$dir" install_checkstyle "$pom"
	# The programs for Kafka Connect and Kafka Streams do not follow Google's style.
	exec java -XX:TieredStopAtLevel=1 -cp "$dir/out/jars/*" -Dorg.checkstyle.google.severity=error \
		-Dorg.checkstyle.google.suppressionfilter.config="${pom%/*}/suppressions.xml" \
		com.puppycrawl.tools.checkstyle.Main -c /google_checks.xml -e "$here/connect" -e "$here/streams" "$here"
	;;
typescript | typescript-lint)
	program=${1-billing/service.ts}
	project=$here/$(dirname "$program")
	packages=$tools/kafka-clients-typescript-$(checksum "$project/package-lock.json")
	dir=$packages/build-$(checksum "$project"/*.ts "$project"/*.js "$project"/*.json)
	build_once "$packages" install_packages "$project"
	build_once "$dir" compile_typescript "$project" "$packages/out/node_modules" # fails on a type error
	[ "$language" = typescript-lint ] || {
		shift
		exec node "$dir/out/dist/$(basename "$program" .ts).js" "$@"
	}
	cd "$dir/out"
	node_modules/.bin/prettier --check ./*.ts ./*.js ./*.json
	exec node_modules/.bin/eslint --max-warnings 0 .
	;;
*)
	echo "usage: run.sh python|node|java|typescript PROGRAM, or run.sh python-lint|java-lint|typescript-lint" >&2
	exit 2
	;;
esac
