// The checks of share groups with KafkaShareConsumer. `Lane BOOTSTRAP 'queue rate'` measures.
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** Each check has a topic. Its name is also the group id. */
final class Queues {
  final String name;

  Queues(int partitions) throws Exception {
    name = Lane.topic(partitions);
    configure("share.auto.offset.reset", "earliest");
  }

  static void checkAll() {
    Lane.check("queues: accept, renew, release, reject and dead letters", () -> new Queues(1).outcomes());
    if (Lane.only.equals("queue rate")) Lane.check("queue rate", () -> new Queues(6).rate(500_000, 3));
  }

  void configure(String setting, String value) throws Exception {
    var set = new AlterConfigOp(new ConfigEntry(setting, value), AlterConfigOp.OpType.SET);
    var group = new ConfigResource(ConfigResource.Type.GROUP, name);
    Lane.admin.incrementalAlterConfigs(Map.of(group, List.of(set))).all().get();
  }

  KafkaShareConsumer<byte[], byte[]> consumer(Object... pairs) {
    var all = Lane.properties(pairs);
    all.put("group.id", name);
    var consumer = new KafkaShareConsumer<>(all, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    consumer.subscribe(List.of(name));
    return consumer;
  }

  void outcomes() throws Exception {
    var letters = new TopicPartition("dlq." + name, 0);
    var topic = new NewTopic(letters.topic(), 1, (short) Lane.BROKERS);
    topic.configs(Map.of("errors.deadletterqueue.group.enable", "true"));
    Lane.admin.createTopics(List.of(topic)).all().get();
    configure("errors.deadletterqueue.topic.name", letters.topic());
    configure("errors.deadletterqueue.copy.record.enable", "true");
    configure("share.delivery.count.limit", "2");
    Lane.numbers(name, 0, 4);
    var seen = new ArrayList<String>();
    try (var consumer = consumer("share.acknowledgement.mode", "explicit",
        "share.acquire.mode", "record_limit", "max.poll.records", 3, "fetch.max.wait.ms", 100)) {
      Transactions.await(() -> {
        var records = consumer.poll(Duration.ofMillis(100));
        if (records.count() > 3) throw new AssertionError("more than max.poll.records");
        for (var record : records) {
          String delivery = new String(record.value()) + "#" + record.deliveryCount().get();
          consumer.acknowledge(record, switch ((int) record.offset()) {
            case 0 -> seen.contains(delivery) ? AcknowledgeType.ACCEPT : AcknowledgeType.RENEW;
            case 1 -> AcknowledgeType.REJECT;
            case 2 -> AcknowledgeType.RELEASE;
            default -> AcknowledgeType.ACCEPT;
          });
          seen.add(delivery);
        }
        for (var error : consumer.commitSync().values()) if (error.isPresent()) throw error.get();
        return seen.size() >= 6;
      });
    }
    Lane.equal(seen.stream().sorted().toList(), List.of("0#1", "0#1", "1#1", "2#1", "2#2", "3#1"));
    try (var consumer = Lane.consumer("fetch.max.wait.ms", 50)) {
      consumer.assign(List.of(letters));
      var found = Lane.take(consumer, 2).stream().map(one -> new String(one.value()) + "#"
          + new String(one.headers().lastHeader("__dlq.errors.delivery.count").value()));
      Lane.equal(found.toList(), List.of("1#1", "2#2"));
    }
  }

  /** Times consumers that accept a backlog of 100-byte records, from their first record on. */
  void rate(int count, int consumers) throws Exception {
    try (var producer = Lane.producer("linger.ms", 20)) {
      for (int i = 0; i < count; i++) producer.send(new ProducerRecord<>(name, new byte[100]));
    }
    var taken = new AtomicLong();
    var since = new AtomicLong();
    var until = new AtomicLong();
    Callable<Void> work = () -> {
      try (var consumer = consumer()) {
        while (taken.get() < count) {
          int polled = consumer.poll(Duration.ofMillis(100)).count();
          if (polled == 0) continue;
          since.compareAndSet(0, System.nanoTime());
          if (taken.addAndGet(polled) >= count) until.set(System.nanoTime());
        }
        consumer.commitSync();
      }
      return null;
    };
    var pool = Executors.newFixedThreadPool(consumers);
    for (var done : pool.invokeAll(Collections.nCopies(consumers, work))) done.get();
    Lane.equal(taken.get(), (long) count);
    System.out.printf("      %.0f records/s%n", count * 1e9 / (until.get() - since.get()));
  }
}
