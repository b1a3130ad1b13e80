import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.annotation.EnableKafka;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.ShareKafkaListenerContainerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.DefaultShareConsumerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.ContainerProperties.ShareAckMode;
import org.springframework.kafka.support.ShareAcknowledgment;

/** A Spring application with a share listener. It reports each call to the topic "calls". */
@Configuration
@EnableKafka
public class Jobs {
  private static final Map<String, Object> CONFIG =
      Map.of("bootstrap.servers", System.getProperty("brokers"));

  /** Runs until the JVM gets a signal. */
  public static void main(String[] args) throws ExecutionException, InterruptedException {
    var group = new ConfigResource(ConfigResource.Type.GROUP, "workers");
    var earliest = new ConfigEntry("share.auto.offset.reset", "earliest");
    var change = new AlterConfigOp(earliest, AlterConfigOp.OpType.SET);
    try (Admin admin = Admin.create(CONFIG)) {
      admin.incrementalAlterConfigs(Map.of(group, List.of(change))).all().get();
    }
    new AnnotationConfigApplicationContext(Jobs.class, Listener.class).registerShutdownHook();
  }

  @Bean
  KafkaTemplate<String, String> kafkaTemplate() {
    return new KafkaTemplate<>(
        new DefaultKafkaProducerFactory<>(CONFIG, new StringSerializer(), new StringSerializer()));
  }

  @Bean
  ShareKafkaListenerContainerFactory<String, String> shareFactory() {
    StringDeserializer text = new StringDeserializer();
    var consumers = new DefaultShareConsumerFactory<>(CONFIG, () -> text, () -> text);
    var factory = new ShareKafkaListenerContainerFactory<>(consumers);
    factory.getContainerProperties().setShareAckMode(ShareAckMode.MANUAL);
    return factory;
  }

  /** Rejects the job "invalid". Always releases "poison", and "flaky" once. */
  public static class Listener {
    private final KafkaTemplate<String, String> template;

    Listener(KafkaTemplate<String, String> template) {
      this.template = template;
    }

    /** Receives each delivery of a job. */
    @KafkaListener(topics = "jobs", groupId = "workers", containerFactory = "shareFactory")
    public void listen(ConsumerRecord<String, String> record, ShareAcknowledgment outcome) {
      String job = record.value();
      short delivery = record.deliveryCount().orElseThrow();
      template.send("calls", job, String.valueOf(delivery)).join();
      if (job.equals("invalid")) {
        outcome.reject();
      } else if (job.equals("poison") || (job.equals("flaky") && delivery == 1)) {
        outcome.release();
      } else {
        outcome.acknowledge();
      }
    }
  }
}
