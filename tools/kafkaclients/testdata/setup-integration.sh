#!/bin/sh
# Installs kcat, Python, Node.js, a JDK, Maven, Kafka's jars and the Python clients. The tests install KafkaJS with run.sh.
set -eu
sh ../pubsubtest/testdata/setup-integration.sh
sh ../../bench/peers/kafka.sh >/dev/null # here, because parallel tests would each download them
sh ../../bench/peers/kafka.sh testdata/mirror/pom.xml >/dev/null
sh ../../bench/peers/kafka.sh testdata/spring/pom.xml >/dev/null
sh ../chaos/testdata/setup-integration.sh # kcat
sh testdata/run.sh python-lint # also installs the Python clients, which parallel tests share
sh testdata/run.sh java-lint
sh testdata/run.sh typescript-lint # also checks the types
