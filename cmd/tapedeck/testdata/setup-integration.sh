#!/bin/sh
# Checks for Python, which the manual's Python example needs.
exec sh "$(dirname "$0")/../../../tools/toolchains.sh" python
