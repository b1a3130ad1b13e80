#!/bin/sh
# Moves topics and consumer groups from Kafka to Tapedeck with MirrorMaker 2. docs/guides/kafka-migration.md has the steps.
# It keeps its files in the working directory, so run every command in the same one.
set -u
umask 077 # mm2.properties contains the credentials

usage() {
	cat >&2 <<END
usage: OLD=HOST:PORT NEW=HOST:PORT TOPICS=REGEX kafka-migrate.sh COMMAND
  copy       run MirrorMaker from OLD to NEW until it is stopped; its log is mm2.log
  verify     compare the settings and records of the topics
  cut-over   after copy: note where the topics end, and complete the groups in NEW
  copy-back  run MirrorMaker from NEW to OLD, for the records since cut-over
  cut-back   after copy-back: complete the groups in OLD
MirrorMaker also gets the settings in extra.properties, if that file exists.
A secured cluster needs the settings of Kafka's tools in old.properties or new.properties, and those of kcat in old.kcat or new.kcat.
END
	exit 2
}

fail() {
	echo "kafka-migrate.sh: $*" >&2
	exit 1
}

# A CLUSTER, FROM or TO below is the word old or new.
servers() { if [ "$1" = old ]; then echo "$OLD"; else echo "$NEW"; fi; }

# run_tool TOOL CLUSTER ARGUMENT... runs one of Kafka's tools.
run_tool() (
	tool=$1
	cluster=$2
	shift 2
	[ ! -f "$cluster.properties" ] || set -- "$@" --command-config "$cluster.properties"
	exec "$tool" --bootstrap-server "$(servers "$cluster")" "$@"
)

# run_kcat CLUSTER ARGUMENT...
run_kcat() (
	cluster=$1
	shift
	[ ! -f "$cluster.kcat" ] || export KCAT_CONFIG="$cluster.kcat"
	exec kcat -b "$(servers "$cluster")" "$@"
)

# mirror_settings CLUSTER prints the cluster's client settings with MirrorMaker's prefix.
mirror_settings() {
	[ -f "$1.properties" ] || return 0
	awk -v prefix="$1." '
		{ sub(/\r$/, ""); sub(/^[ \t]+/, "") }
		!continued && /^([#!]|$)/ { next }
		{ print (continued ? "" : prefix) $0 }
		{ continued = match($0, /\\+$/) && RLENGTH % 2 }
		END { print "" }' "$1.properties"
}

# mirror FROM TO becomes MirrorMaker, so that a signal to this script reaches it.
mirror() {
	rm -f mm2.properties || exit 1 # an existing file would keep its permissions
	# These come first, so that OLD and NEW override a bootstrap.servers in them, as they do for the tools.
	{ mirror_settings old && mirror_settings new; } >mm2.properties || exit 1
	cat >>mm2.properties <<END
clusters = old, new
old.bootstrap.servers = $OLD
new.bootstrap.servers = $NEW
$1->$2.enabled = true
$1->$2.topics = $TOPICS
# Keep the topics' names, and write nothing to the source.
replication.policy.class = org.apache.kafka.connect.mirror.IdentityReplicationPolicy
$1->$2.offset-syncs.topic.location = target
$2->$1.emit.heartbeats.enabled = false
sync.topic.acls.enabled = false
# Store each record once, even if a node fails.
$2.producer.enable.idempotence = true
# MirrorMaker decompresses the records. Compress them again, or the copy outgrows retention.bytes.
$2.producer.compression.type = gzip
$2.producer.batch.size = 262144
$2.producer.linger.ms = 100
# Copy the groups' positions often and closely, also those of Kafka Connect's sinks.
groups.exclude = console-consumer-.*
refresh.groups.interval.seconds = 10
sync.group.offsets.enabled = true
sync.group.offsets.interval.seconds = 5
emit.checkpoints.interval.seconds = 5
offset.lag.max = 0
END
	[ ! -f extra.properties ] || cat extra.properties >>mm2.properties || exit 1
	exec connect-mirror-maker.sh mm2.properties >mm2.log 2>&1
}

# Kafka's default max.message.bytes is 12 bytes above Tapedeck's, and counts as equal.
settings() {
	run_tool kafka-configs.sh "$1" --describe --all --topic "$2" >settings.txt &&
		grep -oE '^  (cleanup.policy|max.message.bytes|(delete.)?retention.[a-z]*|(min|max).compaction.lag.ms)=[^ ]*' settings.txt |
		sed 's/=1048588$/=1048576/' | sort
}

# A compacted topic keeps only the last value of each key. Compare others in full, and in order.
records() {
	{ run_kcat "$1" -t "$2" -C -e -q -f '%p\t%k\t%T\t%h\t%s\n' || echo "$1 failed"; } | if echo "$3" | grep -q policy=.*compact; then
		awk -F '\t' '{ last[$1 FS $2] = $0 } END { for (key in last) if (last[key] !~ /\t$/) print last[key] }' | sort
	else
		sort -s -n -k 1,1
	fi | cksum
}

verify_topic() {
	wanted=$(settings old "$1") && found=$(settings new "$1") || return 1
	[ "$found" = "$wanted" ] || { echo "$1: the settings differ; Kafka has"; echo "$wanted" | grep -vxF "$found"; return 1; }
	[ "$(records old "$1" "$wanted")" = "$(records new "$1" "$wanted")" ] || { echo "$1: the records differ"; return 1; }
	echo "$1: equal"
}

verify() {
	topics=$(run_tool kafka-topics.sh old --list --topic "$TOPICS" | grep .) || { echo "no topic matches"; return 1; }
	failed=0
	for topic in $topics; do verify_topic "$topic" || failed=1; done
	# A copy starts at offset 0, so a later start shows that retention has deleted records.
	[ $failed = 0 ] || run_tool kafka-get-offsets.sh new --topic "$TOPICS" --time earliest |
		awk -F : '$3 > 0 { print $1 ": Tapedeck has deleted the first " $3 " records of partition " $2 }'
	return $failed
}

# Kafka's tool exits with 0 after most errors.
group_tool() {
	run_tool kafka-consumer-groups.sh "$@" >groups.txt || echo "Error: exit status $?" >>groups.txt
	! grep '^Error' groups.txt >&2
}

positions() {
	group_tool "$1" --describe --all-groups &&
		awk -v topics="^($TOPICS)\$" '$2 ~ topics && $4 ~ /^[0-9]/ { print $1, $2 ":" $3 }' groups.txt | sort
}

# complete_groups FROM TO sets the positions that only FROM has to the start.
complete_groups() {
	positions "$1" >source.txt && positions "$2" >target.txt || return 1
	comm -23 source.txt target.txt >missing.txt
	while read -r group partition; do
		group_tool "$2" --reset-offsets --to-earliest --execute --group "$group" --topic "$partition" || return 1
		echo "$group: $partition set to the start"
	done <missing.txt
}

# A repetition keeps the first ends. With later ones, copy-back would leave records out.
note_ends() {
	[ ! -f cutover.txt ] || return 0
	run_tool kafka-get-offsets.sh new --topic "$TOPICS" >ends.txt && [ -s ends.txt ] ||
		fail "cannot read where the topics end in $NEW"
	mv ends.txt cutover.txt
}

# MirrorMaker resumes from the offsets in its own topic. They are written once, so that a restart does not go back to them.
skip_copied_records() {
	[ -f cutover.txt ] || fail "cutover.txt is missing; run this in the directory where you ran cut-over"
	[ ! -f resumed.txt ] || return 0
	run_tool kafka-topics.sh old --create --if-not-exists --topic mm2-offsets.new.internal --partitions 1 \
		--config cleanup.policy=compact || return 1
	awk -F : '$3 > 0 {
		printf "[\"MirrorSourceConnector\",{\"cluster\":\"new\",\"partition\":%d,\"topic\":\"%s\"}]|{\"offset\":%.0f}\n", $2, $1, $3 - 1
	}' cutover.txt | run_kcat old -t mm2-offsets.new.internal -P -K '|' && cp cutover.txt resumed.txt
}

[ $# = 1 ] && [ -n "${OLD-}" ] && [ -n "${NEW-}" ] && [ -n "${TOPICS-}" ] || usage
for tool in kcat connect-mirror-maker.sh; do
	command -v "$tool" >/dev/null || fail "$tool is not on the PATH, which needs kcat and Kafka's bin directory"
done
case $1 in
copy) rm -f cutover.txt resumed.txt && mirror old new ;;
verify) verify ;;
cut-over) note_ends && complete_groups old new ;;
copy-back) skip_copied_records && mirror new old ;;
cut-back) complete_groups new old ;;
*) usage ;;
esac
