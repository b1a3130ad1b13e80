#!/bin/sh
# Installs the database servers and the pooler from Debian. The tests start their own instances.
set -eu

if [ -n "${SLICE-}" ] && ! grep -Eq "^$SLICE .*(Databases|OrdersThroughKills|ReleasedCursorTable)" ../../../tools/slices.txt; then
	exit 0
fi

missing=
ls /usr/lib/postgresql/*/bin/initdb >/dev/null 2>&1 || missing="$missing postgresql"
[ -x /usr/sbin/mariadbd ] || missing="$missing mariadb-server-core"
[ -x /usr/sbin/pgbouncer ] || missing="$missing pgbouncer"
[ -n "$missing" ] || exit 0

if [ "$(id -u)" != 0 ]; then
	echo "install these Debian packages:$missing" >&2
	exit 1
fi
apt-get update -qq
# shellcheck disable=SC2086 # one argument per package
DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $missing >/dev/null
