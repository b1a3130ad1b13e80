#!/bin/sh
# Installs Google's client libraries. The tests of tools/guides and tools/handlertest can use them at the same time.
set -eu
cd "$(dirname "$0")"
sh ../../toolchains.sh python node java maven
for language in python node java; do
	sh run.sh $language install
done
