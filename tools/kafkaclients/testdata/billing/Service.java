import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Charges each payment once. The argument early-commit or not-idempotent plants that bug. */
public final class Service {
  // The file stands in for a database. It has one line per charge.
  private static final Path CHARGES = Path.of(System.getenv("TAPEDECK_SIM_DIR"), "charges.txt");

  private Service() {}

  /** Consumes payments until the process is killed. */
  public static void main(String[] args) throws IOException, InterruptedException {
    String bug = args.length > 0 ? args[0] : "none";
    if (!List.of("none", "early-commit", "not-idempotent").contains(bug)) {
      throw new IllegalArgumentException("unknown bug " + bug);
    }
    Files.writeString(CHARGES, "", StandardOpenOption.CREATE, StandardOpenOption.APPEND);
    Map<String, Object> config =
        Map.of(
            "bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"),
            "group.id", "billing",
            "auto.offset.reset", "earliest",
            // After each crash, the group waits this long for the dead member.
            "session.timeout.ms", 6000,
            "heartbeat.interval.ms", 1000);
    // After a failed charge the consumer must not be closed, because that would commit the payment.
    KafkaConsumer<String, String> consumer =
        new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(List.of("payments"));
    while (true) {
      // Every five seconds, poll commits the records that earlier calls have returned.
      ConsumerRecords<String, String> records = consumer.poll(Duration.ofSeconds(1));
      if (bug.equals("early-commit") && !records.isEmpty()) {
        consumer.commitSync();
      }
      for (ConsumerRecord<String, String> record : records) {
        charge(record.value(), !bug.equals("not-idempotent"));
      }
    }
  }

  private static void charge(String payment, boolean idempotent)
      throws IOException, InterruptedException {
    Thread.sleep(50); // the bank's response time
    if (idempotent && Files.readAllLines(CHARGES).contains(payment)) {
      return;
    }
    Files.writeString(CHARGES, payment + "\n", StandardOpenOption.APPEND);
  }
}
