#!/bin/sh
# Builds the S3 server outside the timeout of the tests.
sh ../../tools/tool.sh versitygw >/dev/null
