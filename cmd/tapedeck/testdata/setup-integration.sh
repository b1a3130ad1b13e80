#!/bin/sh
# Installs Python with the venv module, which the manual's Python example needs, and builds rclone.
set -eu
sh "$(dirname "$0")/../../../tools/tool.sh" rclone >/dev/null
python3 -c 'import ensurepip, venv' 2>/dev/null && exit 0
if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
	echo "setup: install Python 3 with the venv module, or run make test-integration as root on Debian" >&2
	exit 1
fi
apt-get update -qq
DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends python3-venv >/dev/null
