import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.source.SourceConnector;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTask;

/** Publishes the lines of "file" to "topic". Its source offset is the number of lines published. */
public class LineSource extends SourceConnector {
  private Map<String, String> config;

  public String version() { return "1"; }
  public ConfigDef config() { return new ConfigDef(); }
  public Class<Reader> taskClass() { return Reader.class; }
  public void start(Map<String, String> config) { this.config = config; }
  public List<Map<String, String>> taskConfigs(int max) { return List.of(config); }
  public void stop() {}

  public static class Reader extends SourceTask {
    private Map<String, String> partition;
    private String topic;
    private int published;

    public String version() { return "1"; }
    public void stop() {}

    public void start(Map<String, String> config) {
      partition = Map.of("file", config.get("file"));
      topic = config.get("topic");
      var offset = context.offsetStorageReader().offset(partition);
      published = offset == null ? 0 : ((Number) offset.get("lines")).intValue();
    }

    public List<SourceRecord> poll() throws InterruptedException {
      Thread.sleep(100);
      var records = new ArrayList<SourceRecord>();
      try {
        var lines = Files.readAllLines(Path.of(partition.get("file")));
        for (String line : lines.subList(published, lines.size())) {
          records.add(new SourceRecord(partition, Map.of("lines", ++published), topic, Schema.STRING_SCHEMA, line));
        }
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
      return records;
    }
  }
}
