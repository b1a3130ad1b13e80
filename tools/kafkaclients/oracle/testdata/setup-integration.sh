#!/bin/sh
# Installs a JDK, Maven and Kafka's jars.
set -eu
cd ..
sh ../pubsubtest/testdata/setup-integration.sh
sh ../../bench/peers/kafka.sh >/dev/null
