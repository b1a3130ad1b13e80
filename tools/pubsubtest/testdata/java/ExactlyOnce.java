import com.google.api.gax.core.NoCredentialsProvider;
import com.google.api.gax.grpc.GrpcTransportChannel;
import com.google.api.gax.rpc.FixedTransportChannelProvider;
import com.google.cloud.pubsub.v1.AckReplyConsumerWithResponse;
import com.google.cloud.pubsub.v1.AckResponse;
import com.google.cloud.pubsub.v1.MessageReceiverWithAckResponse;
import com.google.cloud.pubsub.v1.Subscriber;
import com.google.cloud.pubsub.v1.SubscriptionAdminClient;
import com.google.cloud.pubsub.v1.SubscriptionAdminSettings;
import com.google.protobuf.Timestamp;
import com.google.pubsub.v1.SeekRequest;
import io.grpc.ManagedChannelBuilder;
import java.util.ArrayList;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;

/** Runs the client of exactly_once_test.go with the official Java library. */
class ExactlyOnce {
  private static final String BILLING = "projects/shop/subscriptions/billing";
  private static final int MESSAGES = 120;

  public static void main(String[] args) throws Exception {
    var host = System.getenv().getOrDefault("PUBSUB_EMULATOR_HOST", "");
    if (!host.matches("127\\.0\\.0\\.1:\\d+")) {
      throw new IllegalStateException("PUBSUB_EMULATOR_HOST must be 127.0.0.1:PORT");
    }
    var channel =
        ManagedChannelBuilder.forTarget(host)
            .usePlaintext()
            .maxInboundMetadataSize(4 << 20)
            .build();
    var transport = FixedTransportChannelProvider.create(GrpcTransportChannel.create(channel));
    var deliveries = new LinkedBlockingQueue<AckReplyConsumerWithResponse>();
    MessageReceiverWithAckResponse receiver = (message, reply) -> deliveries.add(reply);
    Subscriber.newBuilder(BILLING, receiver)
        .setChannelProvider(transport)
        .setCredentialsProvider(NoCredentialsProvider.create())
        .build()
        .startAsync();

    var replies = new ArrayList<AckReplyConsumerWithResponse>();
    while (replies.size() < MESSAGES) {
      replies.add(deliveries.take());
    }
    var settings =
        SubscriptionAdminSettings.newBuilder()
            .setTransportChannelProvider(transport)
            .setCredentialsProvider(NoCredentialsProvider.create())
            .build();
    var start = Timestamp.newBuilder().setSeconds(1);
    SubscriptionAdminClient.create(settings)
        .seek(SeekRequest.newBuilder().setSubscription(BILLING).setTime(start).build());
    while (replies.size() < 2 * MESSAGES) {
      replies.add(deliveries.take());
    }

    var results = new ArrayList<Future<AckResponse>>();
    replies.forEach(reply -> results.add(reply.ack()));
    for (int i = 0; i < results.size(); i++) {
      if (results.get(i).get() == AckResponse.SUCCESSFUL) {
        System.out.println(i < MESSAGES ? "old" : "new");
      }
    }
    System.exit(0);
  }
}
