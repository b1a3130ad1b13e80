#!/bin/sh
# Installs promtool and Python. The tests install Google's client and build the TypeScript programs.
set -eu
sh "$(dirname "$0")/../../../deploy/testdata/setup-integration.sh" >/dev/null
