#!/bin/sh
# Installs promtool and kcat. The tests install Google's client and build the TypeScript programs.
set -eu
sh "$(dirname "$0")/../../../deploy/testdata/setup-integration.sh" >/dev/null
sh "$(dirname "$0")/../../chaos/testdata/setup-integration.sh"
