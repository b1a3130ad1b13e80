#!/bin/sh
# Installs kcat, Python, Node.js, a JDK, Maven and Kafka's jars. The tests install the other client libraries with run.sh.
set -eu
sh ../pubsubtest/testdata/setup-integration.sh
sh ../../bench/peers/kafka.sh >/dev/null # here, because parallel tests would each download them
command -v kcat >/dev/null && exit 0
if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
	echo "setup: the Kafka client tests need kcat" >&2
	exit 1
fi
apt-get update -qq
DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends kcat >/dev/null
