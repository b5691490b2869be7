// Tests the Java consumer with group.protocol=consumer (KIP-848).
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.errors.RebalanceInProgressException;

final class ConsumerGroups {
  static void checkAll() {
    Lane.check("KIP-848: a rolling upgrade and downgrade delivers each record once", ConsumerGroups::roll);
    Lane.check("KIP-848: a pattern, a static member and a transaction", ConsumerGroups::pattern);
  }

  static void until(String goal, Callable<Boolean> isReached) throws Exception {
    long end = System.currentTimeMillis() + 40_000;
    while (!isReached.call()) {
      if (System.currentTimeMillis() > end) throw new AssertionError("timed out: " + goal);
      Thread.sleep(20);
    }
  }

  static ConsumerGroupDescription describe(String group) throws Exception {
    return Lane.admin.describeConsumerGroups(List.of(group)).all().get().get(group);
  }

  /** The members of one group. Each commits before it gives up a partition. */
  static final class Fleet {
    final String topic = Lane.topic(6);
    final Map<Integer, Member> owners = new ConcurrentHashMap<>();
    final Set<String> seen = ConcurrentHashMap.newKeySet();
    final List<String> faults = new CopyOnWriteArrayList<>();

    Fleet() throws Exception {}

    final class Member extends Thread implements ConsumerRebalanceListener {
      final KafkaConsumer<byte[], byte[]> consumer;
      volatile boolean isStopping;

      Member(String protocol) {
        List<Object> config = new ArrayList<>(
            List.of("group.id", topic, "group.protocol", protocol, "fetch.max.wait.ms", 50));
        if (protocol.equals("classic")) {
          config.addAll(List.of("heartbeat.interval.ms", 100,
              "partition.assignment.strategy", CooperativeStickyAssignor.class.getName()));
        }
        consumer = Lane.consumer(config.toArray());
        setName(protocol);
        setDaemon(true);
        start();
      }

      public void run() {
        try (consumer) {
          consumer.subscribe(List.of(topic), this);
          while (!isStopping || !hasCommitted()) {
            for (var record : consumer.poll(Duration.ofMillis(50))) {
              String place = record.partition() + "/" + record.offset();
              if (!seen.add(place)) faults.add("delivered twice: " + place);
            }
          }
          consumer.unsubscribe();
        } catch (RuntimeException error) {
          faults.add(error + " caused by " + error.getCause());
        }
      }

      /** A classic member that leaves within a rebalance reports its partitions as lost. */
      boolean hasCommitted() {
        try {
          consumer.commitSync();
          return true;
        } catch (RebalanceInProgressException rebalancing) {
          return false;
        }
      }

      public void onPartitionsAssigned(Collection<TopicPartition> parts) {
        for (var part : parts) {
          if (owners.put(part.partition(), this) != null) faults.add("two owners: " + part);
        }
      }

      public void onPartitionsRevoked(Collection<TopicPartition> parts) {
        Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
        for (var part : parts) offsets.put(part, new OffsetAndMetadata(consumer.position(part)));
        consumer.commitSync(offsets);
        for (var part : parts) owners.remove(part.partition(), this);
      }

      public void onPartitionsLost(Collection<TopicPartition> parts) {
        // The client also calls this when it closes, for partitions that it has revoked.
        if (owners.containsValue(this)) faults.add(getName() + " lost " + parts);
      }
    }
  }

  static void roll() throws Exception {
    Fleet fleet = new Fleet();
    Deque<Fleet.Member> members = new ArrayDeque<>();
    int sent = 0;
    try (var producer = Lane.producer()) {
      String[] protocols = {"classic", "classic", "consumer", "consumer", "classic", "classic"};
      GroupType[] types = {GroupType.CLASSIC, GroupType.CLASSIC, GroupType.CONSUMER,
        GroupType.CONSUMER, GroupType.CONSUMER, GroupType.CLASSIC};
      for (int step = 0; step < protocols.length; step++) {
        members.add(fleet.new Member(protocols[step]));
        for (int round = 0; round < 2; round++) {
          for (int i = 0; i < 60; i++, sent++) {
            producer.send(new ProducerRecord<>(fleet.topic, i % 6, null, Lane.bytes("v")));
          }
          int count = sent;
          until("an even share in step " + step, () -> !fleet.faults.isEmpty()
              || fleet.seen.size() == count && members.stream().allMatch(
                  one -> Collections.frequency(fleet.owners.values(), one) == 6 / members.size())
              && describe(fleet.topic).groupState() == GroupState.STABLE);
          Lane.equal(fleet.faults, List.of());
          if (members.size() < 3) break;
          members.peek().isStopping = true;
          members.poll().join();
        }
        GroupType type = types[step];
        until("the type " + type, () -> describe(fleet.topic).type() == type);
      }
    } finally {
      for (var member : members) member.isStopping = true;
    }
  }

  static void pattern() throws Exception {
    String topic = Lane.topic(1);
    var part = new TopicPartition(topic, 0);
    Lane.numbers(topic, 0, 5);
    Object[] config = {"group.id", topic, "group.protocol", "consumer", "group.instance.id", "one",
      "group.remote.assignor", "range"};
    var pattern = new SubscriptionPattern(topic + ".*");
    int epoch;
    try (var consumer = Lane.consumer(config);
        var producer = Lane.producer("transactional.id", topic)) {
      consumer.subscribe(pattern);
      Lane.take(consumer, 5);
      producer.initTransactions();
      producer.beginTransaction();
      producer.sendOffsetsToTransaction(Map.of(part, new OffsetAndMetadata(4)), consumer.groupMetadata());
      producer.commitTransaction();
      epoch = describe(topic).groupEpoch().get();
    }
    try (var consumer = Lane.consumer(config)) {
      consumer.subscribe(pattern);
      Lane.equal(Lane.take(consumer, 1).get(0).offset(), 4L);
      Lane.equal(describe(topic).groupEpoch().get(), epoch);
      Lane.equal(describe(topic).partitionAssignor(), "range");
      Lane.admin.createTopics(List.of(new NewTopic(topic + "-new", 1, (short) 1))).all().get();
      Lane.numbers(topic + "-new", 0, 1);
      Lane.equal(Lane.take(consumer, 1).get(0).topic(), topic + "-new");
    }
    Lane.admin.removeMembersFromConsumerGroup(topic, new RemoveMembersFromConsumerGroupOptions()).all().get();
    Lane.admin.deleteConsumerGroups(List.of(topic)).all().get();
  }
}
