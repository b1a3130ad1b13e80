#!/bin/sh
# Installs kcat, Kafka's jars, the Python clients and Python 3.11 for the old ones. The tests install KafkaJS with run.sh.
set -eu
sh ../toolchains.sh python node java maven
if ! python3.11 -c 'import ensurepip, venv' 2>/dev/null; then
	apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq python3.11-venv >/dev/null || {
		echo "setup: the old Kafka clients need python3.11 with the venv module in PATH" >&2
		exit 1
	}
fi
sh ../../bench/peers/kafka.sh >/dev/null # here, because parallel tests would each download them
sh ../../bench/peers/kafka.sh testdata/mirror/pom.xml >/dev/null
sh ../../bench/peers/kafka.sh testdata/spring/pom.xml >/dev/null
sh ../chaos/testdata/setup-integration.sh # kcat
sh testdata/run.sh python-lint # also installs the Python clients, which parallel tests share
sh testdata/run.sh java-lint
sh testdata/run.sh typescript-lint # also checks the types
