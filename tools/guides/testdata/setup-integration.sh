#!/bin/sh
# Checks the toolchains and installs kcat. The tests install the Kafka clients with tools/kafkaclients/testdata/run.sh.
set -eu
sh ../pubsubtest/testdata/setup-integration.sh
sh ../chaos/testdata/setup-integration.sh
