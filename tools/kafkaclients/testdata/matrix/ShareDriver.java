import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The matrix's share consumer for Java. It acknowledges as matrix/share.go describes. */
public final class ShareDriver {
  private static final boolean USE_WORKAROUNDS = !"off".equals(System.getenv("MATRIX_WORKAROUNDS"));

  private final String group;
  private final KafkaShareConsumer<String, String> consumer;
  // The next poll returns a renewed record again.
  private final Set<String> renewed = new HashSet<>();

  private ShareDriver(String group, KafkaShareConsumer<String, String> consumer) {
    this.group = group;
    this.consumer = consumer;
  }

  /** Runs the roles until the process is killed. */
  public static void main(String[] args) {
    Driver.runRoles(ShareDriver::consume);
  }

  private static void consume(String group, Map<String, Object> settings) {
    settings.remove("group.instance.id");
    settings.remove("session.timeout.ms");
    settings.put("group.id", Driver.PREFIX + group);
    settings.put("share.acknowledgement.mode", "explicit");
    if (!group.equals("dynamic")) {
      settings.put("share.acquire.mode", "record_limit");
    }
    StringDeserializer text = new StringDeserializer();
    try (var consumer = new KafkaShareConsumer<>(settings, text, text)) {
      consumer.subscribe(Driver.topicsOf(group));
      ShareDriver driver = new ShareDriver(group, consumer);
      while (true) {
        driver.poll();
      }
    }
  }

  private void poll() {
    List<ConsumerRecord<String, String>> ended = new ArrayList<>();
    ConsumerRecords<String, String> records = consumer.poll(Duration.ofSeconds(1));
    // If commitSync sends a renewal to one broker, and its last response is another broker's, the
    // client of Kafka 4.4 waits for the renewal forever.
    boolean mayRenew = records.partitions().size() == 1 || !USE_WORKAROUNDS;
    for (ConsumerRecord<String, String> r : records) {
      AcknowledgeType type = choose(r, mayRenew);
      if (type == AcknowledgeType.RELEASE || type == AcknowledgeType.RENEW) {
        Driver.say("held " + name(r));
      } else {
        Driver.sayRead(group, r);
        ended.add(r);
      }
      consumer.acknowledge(r, type);
    }
    Set<Integer> confirmed = new HashSet<>();
    for (var outcome : consumer.commitSync().entrySet()) {
      if (outcome.getValue().isPresent()) {
        System.err.println(group + " " + outcome);
      } else if (outcome.getKey().topic().equals(Driver.TOPIC)) {
        confirmed.add(outcome.getKey().partition());
      }
    }
    for (ConsumerRecord<String, String> r : ended) {
      if (r.topic().equals(Driver.TOPIC) && confirmed.contains(r.partition())) {
        Driver.say("settled " + name(r));
      }
    }
  }

  private AcknowledgeType choose(ConsumerRecord<String, String> r, boolean mayRenew) {
    long choice = r.offset() % 7;
    if (choice == 2 && r.deliveryCount().orElseThrow() == 1) {
      return AcknowledgeType.RELEASE;
    }
    if (choice == 6 && mayRenew && renewed.add(name(r))) {
      return AcknowledgeType.RENEW;
    }
    return choice == 4 ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT;
  }

  private String name(ConsumerRecord<String, String> r) {
    return group + " " + r.partition() + " " + r.offset();
  }
}
