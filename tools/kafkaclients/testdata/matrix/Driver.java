import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The matrix's driver for Java. The command matrix describes the roles and the output. */
public final class Driver {
  static final String PREFIX = System.getenv().getOrDefault("MATRIX_PREFIX", "");
  private static final String TOKEN = System.getenv().getOrDefault("MATRIX_TOKEN", "");
  private static final int INTERVAL_MS =
      Integer.parseInt(System.getenv().getOrDefault("MATRIX_INTERVAL_MS", "100"));
  static final String TOPIC = PREFIX + "matrix";
  static final String ARCHIVE = "archive";
  private static final Set<String> PRODUCERS = Set.of("default", "idempotent", "serial");
  private static final Map<String, Map<String, Object>> SETTINGS =
      Map.of(
          "idempotent", Map.of("enable.idempotence", true),
          "serial",
              Map.of(
                  "enable.idempotence", false,
                  "max.in.flight.requests.per.connection", 1,
                  "request.timeout.ms", 3000),
          "static", Map.of("group.instance.id", "static", "session.timeout.ms", 10000));
  private static final CountDownLatch INPUT_ENDED = new CountDownLatch(1);
  private static final boolean CONSUMER_PROTOCOL =
      "consumer".equals(System.getenv("MATRIX_GROUP_PROTOCOL"));
  private static final Map<String, OwnerCheck> OWNERS = new ConcurrentHashMap<>();

  private Driver() {}

  /** Runs the roles until the process is killed. */
  public static void main(String[] args) {
    runRoles(Driver::consume);
  }

  /** Runs a consumer until it fails. */
  interface Member {
    void consume(String group, Map<String, Object> settings) throws InterruptedException;
  }

  static void runRoles(Member member) {
    for (String role : System.getenv("MATRIX_ROLES").split(",")) {
      new Thread(() -> run(role, member)).start();
    }
    new Scanner(System.in).forEachRemaining(role -> new Thread(() -> run(role, member)).start());
    INPUT_ENDED.countDown();
  }

  private static void run(String role, Member member) {
    Map<String, Object> settings = new HashMap<>(SETTINGS.getOrDefault(role, Map.of()));
    settings.put("bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"));
    if (!TOKEN.isEmpty()) {
      settings.put("security.protocol", "SASL_SSL");
      settings.put("ssl.truststore.type", "PEM");
      settings.put("ssl.truststore.location", System.getenv("MATRIX_CA"));
      settings.put("sasl.mechanism", "PLAIN");
      settings.put(
          "sasl.jaas.config",
          "org.apache.kafka.common.security.plain.PlainLoginModule required"
              + " username=\"matrix\" password=\"%s\";".formatted(TOKEN));
    }
    try {
      if (PRODUCERS.contains(role)) {
        produce(role, settings);
      } else {
        member.consume(role.equals("member") ? "dynamic" : role, settings);
      }
    } catch (InterruptedException | RuntimeException error) {
      say("fatal " + role + " " + error);
    }
  }

  private static void produce(String role, Map<String, Object> settings)
      throws InterruptedException {
    int number = 0;
    StringSerializer text = new StringSerializer();
    try (var producer = new KafkaProducer<>(settings, text, text)) {
      for (; !INPUT_ENDED.await(INTERVAL_MS, TimeUnit.MILLISECONDS); number++) {
        String payload = role + " " + number;
        producer.send(
            new ProducerRecord<>(TOPIC, number % 3, null, payload),
            (result, error) -> sayOutcome(payload, result, error));
      }
    }
    say("flushed " + role + " " + number);
  }

  private static void sayOutcome(String payload, RecordMetadata result, Exception error) {
    if (error == null) {
      say("acked " + payload + " " + result.offset());
    } else {
      say("failed " + payload + " " + error);
    }
  }

  private static void consume(String group, Map<String, Object> settings)
      throws InterruptedException {
    settings.put("group.id", PREFIX + group);
    if (CONSUMER_PROTOCOL) {
      settings.put("group.protocol", "consumer");
      settings.remove("session.timeout.ms");
    }
    while (true) {
      try {
        poll(group, settings);
      } catch (KafkaException error) {
        // A killed static member keeps its ID until its session ends. Java 3.6 lacks this class.
        if (!error.getClass().getSimpleName().equals("UnreleasedInstanceIdException")) {
          throw error;
        }
        Thread.sleep(2000);
      }
    }
  }

  private static void poll(String group, Map<String, Object> settings) {
    StringDeserializer text = new StringDeserializer();
    try (var consumer = new KafkaConsumer<>(settings, text, text)) {
      consumer.subscribe(topicsOf(group), new OwnerCheck(group));
      while (true) {
        for (ConsumerRecord<String, String> r : consumer.poll(Duration.ofSeconds(1))) {
          sayRead(group, r);
        }
      }
    }
  }

  static List<String> topicsOf(String group) {
    return group.equals(ARCHIVE) ? List.of(ARCHIVE, TOPIC) : List.of(TOPIC);
  }

  static void sayRead(String group, ConsumerRecord<String, String> r) {
    String verb = r.topic().equals(ARCHIVE) ? "archived " : "read ";
    say(verb + group + " " + r.partition() + " " + r.offset() + " " + r.value());
  }

  /** Reports a partition that was given to another member before its owner had to revoke it. */
  private record OwnerCheck(String group) implements ConsumerRebalanceListener {
    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
      partitions.forEach(partition -> OWNERS.put(group + "/" + partition, this));
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
      for (TopicPartition partition : partitions) {
        if (CONSUMER_PROTOCOL && OWNERS.getOrDefault(group + "/" + partition, this) != this) {
          say("fatal " + group + " two owners of " + partition);
        }
      }
    }

    @Override
    public void onPartitionsLost(Collection<TopicPartition> partitions) {
      // The member was removed, so the coordinator did not have to wait for it.
    }
  }

  // One write per line, so that a kill leaves no partial line.
  static void say(String line) {
    System.out.print(line.replace('\n', ' ') + "\n");
  }
}
