import com.google.api.core.ApiFuture;
import com.google.api.core.ApiFutures;
import com.google.api.gax.core.NoCredentialsProvider;
import com.google.api.gax.grpc.GrpcTransportChannel;
import com.google.api.gax.rpc.FixedTransportChannelProvider;
import com.google.api.gax.rpc.TransportChannelProvider;
import com.google.cloud.pubsub.v1.MessageReceiver;
import com.google.cloud.pubsub.v1.Publisher;
import com.google.cloud.pubsub.v1.Subscriber;
import com.google.cloud.pubsub.v1.SubscriptionAdminClient;
import com.google.cloud.pubsub.v1.SubscriptionAdminSettings;
import com.google.cloud.pubsub.v1.TopicAdminClient;
import com.google.cloud.pubsub.v1.TopicAdminSettings;
import com.google.protobuf.ByteString;
import com.google.protobuf.Timestamp;
import com.google.protobuf.util.Timestamps;
import com.google.pubsub.v1.DeadLetterPolicy;
import com.google.pubsub.v1.PubsubMessage;
import com.google.pubsub.v1.SeekRequest;
import com.google.pubsub.v1.Subscription;
import io.grpc.ManagedChannelBuilder;
import java.util.ArrayList;
import java.util.Collections;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;

/** Runs the scenario of clients_test.go with the official Java client and prints each delivery. */
public final class Scenario {
  private static final String ORDERS = "projects/shop/topics/orders";
  private static final String DEAD = "projects/shop/topics/dead";
  private static final String BILLING = "projects/shop/subscriptions/billing";
  private static final String AUDIT = "projects/shop/subscriptions/audit";
  private static final String MARKER = "projects/shop/subscriptions/marker";
  private static final String SNAPSHOT = "projects/shop/snapshots/checkpoint";

  private final TransportChannelProvider transport;
  private final TopicAdminClient topics;
  private final SubscriptionAdminClient subscriptions;
  private final Publisher publisher;
  private final BlockingQueue<PubsubMessage> deliveries = new LinkedBlockingQueue<>();
  private final BlockingQueue<PubsubMessage> deadLetters = new LinkedBlockingQueue<>();

  // The client ignores PUBSUB_EMULATOR_HOST, so every builder needs both providers.
  private Scenario(TransportChannelProvider transport) throws Exception {
    this.transport = transport;
    topics =
        TopicAdminClient.create(
            TopicAdminSettings.newBuilder()
                .setTransportChannelProvider(transport)
                .setCredentialsProvider(NoCredentialsProvider.create())
                .build());
    subscriptions =
        SubscriptionAdminClient.create(
            SubscriptionAdminSettings.newBuilder()
                .setTransportChannelProvider(transport)
                .setCredentialsProvider(NoCredentialsProvider.create())
                .build());
    publisher =
        Publisher.newBuilder(ORDERS)
            .setChannelProvider(transport)
            .setCredentialsProvider(NoCredentialsProvider.create())
            .setEnableMessageOrdering(true)
            .build();
  }

  /** Runs the scenario against the node at PUBSUB_EMULATOR_HOST. */
  public static void main(String[] args) throws Exception {
    String endpoint = System.getenv().getOrDefault("PUBSUB_EMULATOR_HOST", "");
    if (!endpoint.matches("127\\.0\\.0\\.1:\\d+")) {
      throw new IllegalArgumentException("PUBSUB_EMULATOR_HOST must be 127.0.0.1:PORT");
    }
    var channel = ManagedChannelBuilder.forTarget(endpoint).usePlaintext().build();
    new Scenario(FixedTransportChannelProvider.create(GrpcTransportChannel.create(channel))).run();
    channel.shutdownNow();
  }

  private void run() throws Exception {
    createResources();
    final Subscriber billing = subscribe(BILLING, deliveries);
    final Subscriber audit = subscribe(AUDIT, deadLetters);
    publishAndSeek();
    deadLetter();
    billing.stopAsync().awaitTerminated();
    audit.stopAsync().awaitTerminated();
    publisher.shutdown();
    subscriptions.close();
    topics.close();
  }

  private void createResources() {
    topics.createTopic(ORDERS);
    topics.createTopic(DEAD);
    subscriptions.createSubscription(subscription(AUDIT, DEAD).build());
    subscriptions.createSubscription(
        subscription(BILLING, ORDERS)
            .setEnableMessageOrdering(true)
            .setRetainAckedMessages(true)
            .setDeadLetterPolicy(
                DeadLetterPolicy.newBuilder().setDeadLetterTopic(DEAD).setMaxDeliveryAttempts(5))
            .build());
  }

  private void publishAndSeek() throws Exception {
    publish(0);
    report("live", 30);
    if (System.getenv("SCENARIO_PAUSE") != null) { // see recovery_test.go
      deadLetters.take();
    }
    publish(30);
    final Timestamp secondBatch = report("live", 30);
    subscriptions.createSubscription(subscription(MARKER, ORDERS).build());
    subscriptions.createSnapshot(SNAPSHOT, MARKER);
    publish(60);
    report("live", 30);

    var seek = SeekRequest.newBuilder().setSubscription(BILLING);
    subscriptions.seek(seek.setTime(secondBatch).build());
    report("time", 60);
    subscriptions.seek(seek.setSnapshot(SNAPSHOT).build());
    report("snapshot", 30);
  }

  private void deadLetter() throws Exception {
    publisher.publish(message("k0", "poison").putAttributes("origin", "test").build()).get();
    for (int i = 0; i < 5; i++) {
      PubsubMessage message = deliveries.take();
      System.out.printf("nack %s %d%n", text(message), Subscriber.getDeliveryAttempt(message));
    }
    PubsubMessage letter = deadLetters.take();
    System.out.printf(
        "dead %s %s %s%n",
        text(letter),
        letter.getAttributesOrThrow("origin"),
        letter.getAttributesOrThrow("CloudPubSubDeadLetterSourceDeliveryCount"));
  }

  private Subscriber subscribe(String name, BlockingQueue<PubsubMessage> queue) {
    MessageReceiver receiver =
        (message, reply) -> {
          queue.add(message);
          if (name.equals(BILLING) && text(message).equals("poison")) {
            reply.nack();
          } else {
            reply.ack();
          }
        };
    Subscriber subscriber =
        Subscriber.newBuilder(name, receiver)
            .setChannelProvider(transport)
            .setCredentialsProvider(NoCredentialsProvider.create())
            .build();
    subscriber.startAsync().awaitRunning();
    return subscriber;
  }

  /** Publishes 30 numbered messages over three ordering keys. */
  private void publish(int start) throws Exception {
    var results = new ArrayList<ApiFuture<String>>();
    for (int n = start; n < start + 30; n++) {
      results.add(publisher.publish(message("k" + n % 3, Integer.toString(n)).build()));
    }
    ApiFutures.allAsList(results).get();
  }

  /** Prints the next deliveries and returns their earliest publish time. */
  private Timestamp report(String phase, int count) throws InterruptedException {
    var times = new ArrayList<Timestamp>();
    for (int i = 0; i < count; i++) {
      PubsubMessage message = deliveries.take();
      System.out.printf("%s %s %s%n", phase, message.getOrderingKey(), text(message));
      times.add(message.getPublishTime());
    }
    return Collections.min(times, Timestamps.comparator());
  }

  private static Subscription.Builder subscription(String name, String topic) {
    return Subscription.newBuilder().setName(name).setTopic(topic);
  }

  private static PubsubMessage.Builder message(String key, String text) {
    return PubsubMessage.newBuilder().setOrderingKey(key).setData(ByteString.copyFromUtf8(text));
  }

  private static String text(PubsubMessage message) {
    return message.getData().toStringUtf8();
  }
}
