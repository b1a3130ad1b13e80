import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.annotation.DltHandler;
import org.springframework.kafka.annotation.EnableKafkaRetryTopic;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.annotation.RetryableTopic;
import org.springframework.kafka.config.ConcurrentKafkaListenerContainerFactory;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaAdmin;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.support.KafkaHeaders;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.scheduling.TaskScheduler;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/** A Spring application with retry topics. It reports each call to the topic "calls". */
@Configuration
@EnableKafkaRetryTopic
public class Orders {
  private static final String BROKERS = System.getProperty("brokers");

  /** Runs until the JVM gets a signal. */
  public static void main(String[] args) {
    new AnnotationConfigApplicationContext(Orders.class, Listener.class).registerShutdownHook();
  }

  @Bean
  KafkaAdmin admin() {
    return new KafkaAdmin(Map.of("bootstrap.servers", BROKERS));
  }

  @Bean
  KafkaTemplate<String, String> kafkaTemplate() {
    Map<String, Object> config = Map.of("bootstrap.servers", BROKERS);
    return new KafkaTemplate<>(
        new DefaultKafkaProducerFactory<>(config, new StringSerializer(), new StringSerializer()));
  }

  @Bean
  ConcurrentKafkaListenerContainerFactory<String, String> kafkaListenerContainerFactory() {
    Map<String, Object> config =
        Map.of("bootstrap.servers", BROKERS, "auto.offset.reset", "earliest");
    var factory = new ConcurrentKafkaListenerContainerFactory<String, String>();
    factory.setConsumerFactory(
        new DefaultKafkaConsumerFactory<>(
            config, new StringDeserializer(), new StringDeserializer()));
    return factory;
  }

  @Bean
  TaskScheduler scheduler() {
    return new ThreadPoolTaskScheduler();
  }

  /** Always fails for the order "poison", and once for "flaky". */
  public static class Listener {
    private final KafkaTemplate<String, String> template;
    private final AtomicBoolean failedOnce = new AtomicBoolean();

    Listener(KafkaTemplate<String, String> template) {
      this.template = template;
    }

    /** Receives the orders and their retries. */
    @RetryableTopic
    @KafkaListener(topics = "orders", groupId = "shop")
    public void listen(String order, @Header(KafkaHeaders.RECEIVED_TOPIC) String topic) {
      template.send("calls", order, topic).join();
      if (order.equals("poison") || (order.equals("flaky") && !failedOnce.getAndSet(true))) {
        failWithLongStackTrace(1000);
      }
    }

    /** Receives an order after its last attempt. */
    @DltHandler
    public void deadLetter(String order, @Header(KafkaHeaders.RECEIVED_TOPIC) String topic) {
      template.send("calls", order, topic).join();
    }

    private static void failWithLongStackTrace(int depth) {
      if (depth == 0) {
        throw new IllegalStateException("the order is invalid");
      }
      failWithLongStackTrace(depth - 1);
    }
  }
}
