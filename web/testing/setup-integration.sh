#!/bin/sh
# Installs nginx, behind which the client's tests run. They start their own instance.
set -eu
PATH=$PATH:/usr/sbin
command -v nginx >/dev/null && exit 0
if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
	echo "setup: install nginx, or run make web-test as root on Debian" >&2
	exit 1
fi
# A masked service is neither started by the package nor at the next boot.
mkdir -p /etc/systemd/system
ln -sf /dev/null /etc/systemd/system/nginx.service
apt-get update -qq
DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends nginx-light >/dev/null
# Without systemd, the package may have run its init script.
[ ! -s /run/nginx.pid ] || nginx -s quit
