#!/bin/sh
# Checks for Python, which the manual's Python example needs, and builds rclone.
set -eu
sh "$(dirname "$0")/../../../tools/tool.sh" rclone >/dev/null
sh "$(dirname "$0")/../../../tools/toolchains.sh" python
