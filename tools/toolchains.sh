#!/bin/sh
# Fails if a language toolchain is missing or too old. Debian's packages are too old, so it installs nothing.
#   toolchains.sh python|node|java|maven...
set -eu
status=0

# require NAME MINIMUM COMMAND... compares MINIMUM with the first version number that the command prints.
require() {
	name=$1
	minimum=$2
	shift 2
	found=$("$@" 2>/dev/null | grep -oE '[ v][0-9]+(\.[0-9]+)*' | head -n 1 | cut -c 2-)
	oldest=$(printf '%s\n' "$minimum" "${found:-0}" | sort -V | head -n 1)
	if [ "$oldest" != "$minimum" ]; then
		echo "setup: $name $minimum or later is needed (found: ${found:-none}); install it and put it first in PATH" >&2
		status=1
	fi
}

for toolchain; do
	case $toolchain in
	python) require Python "$(cat "$(dirname "$0")/../.python-version")" python3 --version ;;
	node) require Node.js 26 node --version ;;
	java) require JDK 25 javac --version ;;
	maven) require Maven 3.10 mvn -B --version ;;
	*)
		echo "usage: toolchains.sh python|node|java|maven..." >&2
		exit 2
		;;
	esac
done
exit $status
