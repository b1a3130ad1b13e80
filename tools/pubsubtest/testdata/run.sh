#!/bin/sh
# Installs a pinned client library in the tool cache, lints its scenario, or runs a program with it.
#   run.sh python|node|java install|lint
#   run.sh python|node|java run FILE
set -eu
language=$1 action=$2
cd "$(dirname "$0")"
pins=$(cat python/requirements.txt node/package-lock.json java/pom.xml | cksum | cut -d' ' -f1)
dir=${TAPEDECK_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/tapedeck/tools}/pubsub-$language-$pins
cd "$language"
quick_jvm=-XX:TieredStopAtLevel=1

if [ "$action" = install ]; then
	[ ! -f "$dir/complete" ] || exit 0
	mkdir -p "$dir"
fi
case "$language $action" in
"python install")
	python3 -m venv "$dir"
	"$dir/bin/pip" install -q --no-compile --disable-pip-version-check -r requirements.txt
	;;
"python lint")
	"$dir/bin/ruff" check --no-cache
	"$dir/bin/ruff" format --no-cache --diff
	;;
"python run")
	# Compiling the library takes longer than most programs run, so its bytecode is cached whatever the environment says.
	PYTHONDONTWRITEBYTECODE='' PYTHONPYCACHEPREFIX="$dir/bytecode" exec "$dir/bin/python" -u "$3"
	;;
"node install")
	cp .npmrc package.json package-lock.json "$dir"
	cd "$dir"
	npm ci --ignore-scripts
	;;
"node lint")
	"$dir/node_modules/.bin/prettier" --check .
	# Node.js resolves imports relative to the importing file.
	cp eslint.config.js "$dir"
	"$dir/node_modules/.bin/eslint" --config "$dir/eslint.config.js" --max-warnings 0 .
	;;
"node run")
	program=$(cat "$3")
	cd "$dir"
	exec node --input-type=module --eval "$program"
	;;
"java install")
	for profile in client lint; do
		MAVEN_OPTS="${MAVEN_OPTS-} $quick_jvm" mvn -q -B -P $profile -DoutputDirectory="$dir/$profile" \
			org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies
	done
	;;
"java lint")
	java $quick_jvm -cp "$dir/lint/*" -Dorg.checkstyle.google.severity=error \
		-Dorg.checkstyle.google.suppressionfilter.config=suppressions.xml \
		com.puppycrawl.tools.checkstyle.Main -c /google_checks.xml ./*.java
	;;
"java run") exec java $quick_jvm -cp "$dir/client/*" "$3" ;;
*)
	echo "usage: run.sh python|node|java install|lint|run [FILE]" >&2
	exit 2
	;;
esac
[ "$action" != install ] || touch "$dir/complete"
