#!/bin/sh
# Builds and runs the client matrix; see ../../matrix/main.go. DIR holds the build.
#   run.sh build DIR [CLIENT...]             builds the command matrix, and installs or compiles the clients
#   run.sh exec DIR CLIENT,... [FLAG...]     runs short faults; the flags are those of tapedeck-sim exec
#   run.sh run DIR [FLAG...] CLIENT...       runs a long fault on real processes; -h lists the flags
#   run.sh drive DIR CLIENT                  starts a driver
set -eu
here=$(cd "$(dirname "$0")" && pwd)
root=$here/../../../..
module=$here/../..
action=$1
mkdir -p "$2"
build=$(cd "$2" && pwd)
shift 2
export MATRIX_SCRIPT="$here/run.sh" MATRIX_BUILD="$build"

# select_python sets the variables for a Python client, and fails for any other.
select_python() {
	case $1 in
	confluent | kafka-python) export MATRIX_CLIENT="$1" ;;
	librdkafka-2.3) export MATRIX_CLIENT=confluent PYTHON_PACKAGE=confluent-kafka==2.3.0 ;;
	librdkafka-2.6) export MATRIX_CLIENT=confluent PYTHON_PACKAGE=confluent-kafka==2.6.1 ;;
	kafka-python-2.0) export MATRIX_CLIENT=kafka-python PYTHON_PACKAGE=kafka-python==2.0.2 ;;
	*) return 1 ;;
	esac
	# The old releases have no build for today's Python, or fail on it.
	[ -z "${PYTHON_PACKAGE-}" ] || export PYTHON_INTERPRETER=python3.11
}

# build_java CLIENT POM SOURCE...
build_java() {
	classes=$build/$1
	jars=$(sh "$root/bench/peers/kafka.sh" "$2")
	shift 2
	mkdir -p "$classes"
	# Kafka's other jars would only slow each start of the JVM.
	cp "$jars"/kafka-clients-*.jar "$jars"/slf4j-*.jar "$classes"
	javac -J-XX:TieredStopAtLevel=1 -proc:none -cp "$classes/*" -d "$classes" "$@"
}

# Sarama 1.38 has another import path, so it replaces today's in a copy of go.mod.
build_old_sarama() {
	cp "$module/go.mod" "$module/go.sum" "$build"
	"${GO:-go}" mod edit -replace github.com/IBM/sarama=github.com/Shopify/sarama@v1.38.1 "$build/go.mod"
	"${GO:-go}" build -C "$module" -mod=mod -modfile "$build/go.mod" -o "$build/sarama-1.38" ./matrix
}

case $action in
build)
	for client; do
		client=${client%-848}
		client=${client%-share}
		case $client in
		java) build_java "$client" "$root/bench/peers/pom.xml" "$here/Driver.java" "$here/ShareDriver.java" ;;
		java-3.6) build_java "$client" "$here/java-3.6.xml" "$here/Driver.java" ;;
		sarama-1.38) build_old_sarama ;;
		*) (if select_python "$client"; then sh "$here/../run.sh" python-install; fi) ;;
		esac
	done
	exec "${GO:-go}" build -C "$module" -o "$build/matrix" ./matrix
	;;
exec)
	clients=$(echo "$1" | tr , ' ')
	shift
	for client in $clients; do
		log="\"\$TAPEDECK_SIM_DIR/$client/static.log\"" # the service's shell expands it
		driver="MATRIX_ROLES=static MATRIX_PREFIX=$client- exec sh '$here/run.sh' drive '$build' $client"
		set -- "$@" --topic "$client-matrix:3" --app "until [ -f $log ]; do sleep 0.2; done; $driver >>$log"
	done
	# shellcheck disable=SC2086 # one argument per client
	exec "${TAPEDECK_SIM:-$root/bin/tapedeck-sim}" exec --manual-faults --timeout 10m "$@" -- "$build/matrix" check $clients
	;;
run) exec "$build/matrix" run "$@" ;;
drive)
	class=Driver
	case $1 in
	*-848)
		export MATRIX_GROUP_PROTOCOL=consumer
		set -- "${1%-848}"
		;;
	*-share)
		export MATRIX_GROUP_PROTOCOL=share
		class=ShareDriver
		set -- "${1%-share}"
		;;
	esac
	if select_python "$1"; then
		exec sh "$here/../run.sh" python matrix/driver.py
	fi
	case $1 in
	java*)
		exec java -Xmx128m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dorg.slf4j.simpleLogger.defaultLogLevel=warn \
			-cp "$build/$1:$build/$1/*" "$class"
		;;
	kafkajs) exec sh "$here/../run.sh" node matrix/driver.js ;;
	sarama-1.38) exec "$build/$1" drive sarama ;;
	*) exec "$build/matrix" drive "$1" ;;
	esac
	;;
*)
	echo "usage: run.sh build|exec|run|drive DIR ..." >&2
	exit 2
	;;
esac
