#!/bin/sh
# Installs Python, a JDK, Maven and kcat. The tests install the Kafka clients with tools/kafkaclients/testdata/run.sh.
set -eu
sh ../pubsubtest/testdata/setup-integration.sh
sh ../chaos/testdata/setup-integration.sh
