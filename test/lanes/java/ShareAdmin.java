// Tests Admin's operations on share groups, with a real consumer as the group's member.
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.*;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

final class ShareAdmin {
  static final String GROUP = "share:admin";

  static KafkaShareConsumer<byte[], byte[]> member(String topic) {
    var bytes = new ByteArrayDeserializer();
    var consumer = new KafkaShareConsumer<>(Lane.properties("group.id", GROUP), bytes, bytes);
    consumer.subscribe(List.of(topic));
    return consumer;
  }

  /** Acknowledges the next records and returns their offsets. */
  static List<Long> consume(KafkaShareConsumer<byte[], byte[]> consumer) {
    List<Long> offsets = new ArrayList<>();
    for (int i = 0; i < 200 && offsets.isEmpty(); i++) {
      consumer.poll(Duration.ofMillis(100)).forEach(record -> offsets.add(record.offset()));
    }
    consumer.commitSync();
    return offsets;
  }

  static Map<TopicPartition, SharePartitionOffsetInfo> offsets() throws Exception {
    var all = Map.of(GROUP, new ListShareGroupOffsetsSpec());
    return Lane.admin.listShareGroupOffsets(all).all().get().get(GROUP);
  }

  static void run() throws Exception {
    Admin admin = Lane.admin;
    String topic = Lane.topic(1);
    var partition = new TopicPartition(topic, 0);
    try (var producer = Lane.producer("linger.ms", 1000)) {
      Lane.send(producer, Lane.mixed(topic, 1));
    }
    admin.alterShareGroupOffsets(GROUP, Map.of(partition, 4L)).all().get();
    Lane.equal(offsets().get(partition).lag(), Optional.of(2L));
    try (var consumer = member(topic)) {
      Lane.equal(consume(consumer), List.of(4L, 5L));
      Lane.equal(offsets().get(partition).startOffset(), 6L);
      Lane.equal(offsets().get(partition).lag(), Optional.of(0L));
      var group = admin.describeShareGroups(List.of(GROUP)).all().get().get(GROUP);
      Lane.equal(group.groupState(), GroupState.STABLE);
      Lane.equal(group.members().iterator().next().assignment().topicPartitions(), Set.of(partition));
      var refused = GroupNotEmptyException.class;
      Lane.fails(refused, admin.alterShareGroupOffsets(GROUP, Map.of(partition, 0L)).all());
      Lane.fails(refused, admin.deleteShareGroupOffsets(GROUP, Set.of(topic)).all());
      Lane.fails(refused, admin.deleteShareGroups(List.of(GROUP)).all());
    }
    admin.alterShareGroupOffsets(GROUP, Map.of(partition, 3L)).all().get();
    try (var consumer = member(topic)) {
      Lane.equal(consume(consumer), List.of(3L, 4L, 5L));
    }
    var listed = admin.listGroups(ListGroupsOptions.forShareGroups()).all().get();
    Lane.equal(listed.stream().anyMatch(one -> one.groupId().equals(GROUP)), true);
    admin.deleteShareGroupOffsets(GROUP, Set.of(topic)).all().get();
    Lane.equal(offsets(), Map.of());
    admin.deleteShareGroups(List.of(GROUP)).all().get();
    Lane.fails(GroupIdNotFoundException.class, admin.describeShareGroups(List.of(GROUP)).all());
  }
}
