#!/bin/sh
# Checks the toolchains and installs kcat. The tests install the Kafka clients with tools/kafkaclients/testdata/run.sh.
set -eu
sh ../toolchains.sh python node java maven
sh ../chaos/testdata/setup-integration.sh
