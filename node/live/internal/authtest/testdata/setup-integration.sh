#!/bin/sh
# Installs grpcurl unless it is installed, and prints its directory.
set -eu
grpcurl=$(sh "$(dirname "$0")/../../../../../tools/tool.sh" grpcurl)
dirname "$grpcurl"
