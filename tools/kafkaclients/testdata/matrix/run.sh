#!/bin/sh
# Runs the client matrix for one client under tapedeck-sim exec.
#   run.sh build DIR                 compiles the check and the drivers into DIR
#   run.sh CLIENT DIR [FLAG...]      passes the flags to tapedeck-sim exec
set -eu
here=$(cd "$(dirname "$0")" && pwd)
root=$here/../../../..
export MATRIX_CLIENT="$1"
mkdir -p "$2"
build=$(cd "$2" && pwd)
shift 2

case $MATRIX_CLIENT in
build)
	# Kafka's other jars would only slow each start of the JVM.
	jars=$(sh "$root/bench/peers/kafka.sh")
	cp "$jars"/kafka-clients-*.jar "$jars"/slf4j-*.jar "$build"
	javac -J-XX:TieredStopAtLevel=1 -proc:none -cp "$build/*" -d "$build" "$here/Driver.java"
	exec "${GO:-go}" build -C "$here/../../matrix" -o "$build/matrix" .
	;;
java)
	driver="java -Xmx128m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dorg.slf4j.simpleLogger.defaultLogLevel=warn"
	driver="$driver -cp '$build:$build/*' Driver"
	;;
confluent | kafka-python) driver="sh '$here/../run.sh' python matrix/driver.py" ;;
kafkajs) driver="sh '$here/../run.sh' node matrix/driver.js" ;;
*) driver="'$build/matrix' drive $MATRIX_CLIENT" ;;
esac

# shellcheck disable=SC2016 # the service's shell expands it
log='"$TAPEDECK_SIM_DIR/static.log"'
exec "${TAPEDECK_SIM:-$root/bin/tapedeck-sim}" exec --topic matrix:3 --manual-faults --timeout 10m "$@" \
	--app "until [ -f $log ]; do sleep 0.2; done; MATRIX_ROLES=static exec $driver >>$log" \
	-- "$build/matrix" check "$MATRIX_CLIENT" sh -c "exec $driver"
