import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.sink.SinkConnector;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.sink.SinkTask;

/** Appends each value to "file", so a record that is delivered again appears twice. */
public class LineSink extends SinkConnector {
  private Map<String, String> config;

  public String version() { return "1"; }
  public ConfigDef config() { return new ConfigDef(); }
  public Class<Writer> taskClass() { return Writer.class; }
  public void start(Map<String, String> config) { this.config = config; }
  public List<Map<String, String>> taskConfigs(int max) { return List.of(config); }
  public void stop() {}

  public static class Writer extends SinkTask {
    private Path file;

    public String version() { return "1"; }
    public void start(Map<String, String> config) { file = Path.of(config.get("file")); }
    public void stop() {}

    public void put(Collection<SinkRecord> records) {
      try {
        Files.write(file, records.stream().map(r -> (String) r.value()).toList(), StandardOpenOption.APPEND);
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }
  }
}
