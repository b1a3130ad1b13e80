import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** A producer with default settings that reads and prints the same lines as remote.py. */
public final class RemoteProducer {
  private RemoteProducer() {}

  /** Sends a record for each line of input. */
  public static void main(String[] args) throws IOException {
    Map<String, Object> config =
        Map.of("bootstrap.servers", System.getenv("BROKERS"), "enable.metrics.push", false);
    BufferedReader input =
        new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    try (KafkaProducer<String, String> producer =
        new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
      for (String line = input.readLine(); line != null; line = input.readLine()) {
        String[] fields = line.split(" ");
        ProducerRecord<String, String> record = new ProducerRecord<>(fields[0], fields[1]);
        producer.send(record, (stored, error) -> report(record.value(), error));
      }
    }
  }

  private static void report(String value, Exception error) {
    System.out.println(error == null ? "ok " + value : "failed " + value + ": " + error);
  }
}
