#!/bin/sh
# Checks the toolchains and installs Kafka's jars.
set -eu
cd ..
sh ../pubsubtest/testdata/setup-integration.sh
sh ../../bench/peers/kafka.sh >/dev/null
