import java.util.Map;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.KeyValueStore;

/** Counts the words of the topic "words" in RocksDB until SIGTERM. "-word" deletes a count. Arguments: BROKERS STATE_DIR. */
public class Counter {
  public static void main(String[] args) {
    var builder = new StreamsBuilder();
    builder.<String, String>stream("words")
        .groupBy((key, word) -> word.replace("-", ""), Grouped.as("words"))
        .aggregate(
            () -> "0",
            (key, word, count) -> word.startsWith("-") ? null : String.valueOf(Long.parseLong(count) + 1),
            Materialized.<String, String, KeyValueStore<Bytes, byte[]>>as("counts")
                .withCachingDisabled() // every update reaches the changelog and the output at once
                .withLoggingEnabled(Map.of("max.compaction.lag.ms", "1000")))
        .toStream()
        .to("counts");

    var config = new Properties();
    config.put("application.id", "Counter");
    config.put("bootstrap.servers", args[0]);
    config.put("state.dir", args[1]);
    config.put("default.key.serde", Serdes.StringSerde.class);
    config.put("default.value.serde", Serdes.StringSerde.class);
    var streams = new KafkaStreams(builder.build(), config);
    streams.setStateListener((state, previous) -> {
      if (state == KafkaStreams.State.ERROR) {
        Runtime.getRuntime().halt(1);
      }
    });
    // By default Streams stays in its group, and the next run would wait for the session to expire.
    var leave = CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP);
    Runtime.getRuntime().addShutdownHook(new Thread(() -> streams.close(leave)));
    streams.start();
  }
}
