#!/bin/sh
# Checks the toolchains of the client libraries. The tests install the libraries
# with run.sh, so that the downloads overlap the test of an idle stream.
set -eu
exec sh "$(dirname "$0")/../../toolchains.sh" python node java maven
