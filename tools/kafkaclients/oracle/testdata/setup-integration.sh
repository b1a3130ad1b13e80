#!/bin/sh
# Checks the toolchains and installs Kafka's jars.
set -eu
cd ..
sh ../toolchains.sh python node java maven
sh ../../bench/peers/kafka.sh >/dev/null
