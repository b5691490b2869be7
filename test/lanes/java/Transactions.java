// The checks of transactions: Java's producer, consumer and Admin, and kafka-transactions.sh.
import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.Callable;
import java.util.regex.Pattern;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.utils.internals.Exit;
import org.apache.kafka.tools.TransactionsCommand;

/** Each check has a topic with two partitions. Its name is also the transactional id. */
final class Transactions {
  final String name = Lane.topic(2);
  final TopicPartition first = new TopicPartition(name, 0);

  Transactions() throws Exception {}

  static void checkAll() {
    Lane.check("transactions: commit and abort", () -> new Transactions().outcomes());
    Lane.check("transactions: a successor fences a producer", () -> new Transactions().fencing());
    Lane.check("transactions: a timeout aborts", () -> new Transactions().timeout());
    Lane.check("transactions: offsets follow the outcome", () -> new Transactions().offsets());
    Lane.check("transactions: kafka-transactions", () -> new Transactions().tool());
  }

  KafkaProducer<byte[], byte[]> producer(int timeoutMs) {
    var producer = Lane.producer("transactional.id", name, "transaction.timeout.ms", timeoutMs);
    producer.initTransactions();
    return producer;
  }

  /** Begins a transaction and writes the value to both partitions. */
  void begin(KafkaProducer<byte[], byte[]> producer, String value) throws Exception {
    producer.beginTransaction();
    Lane.send(producer, List.of(
        new ProducerRecord<>(name, 0, null, Lane.bytes(value)),
        new ProducerRecord<>(name, 1, null, Lane.bytes(value))));
  }

  /** Both partitions must begin with these values. */
  void expect(String isolation, String... values) {
    try (var consumer = Lane.consumer("isolation.level", isolation, "fetch.max.wait.ms", 50)) {
      for (int index = 0; index < 2; index++) {
        consumer.assign(List.of(new TopicPartition(name, index)));
        var found = Lane.take(consumer, values.length).stream().map(one -> new String(one.value()));
        Lane.equal(found.toList(), List.of(values));
      }
    }
  }

  long stableOffset() {
    try (var consumer = Lane.consumer("isolation.level", "read_committed")) {
      return consumer.endOffsets(List.of(first)).get(first);
    }
  }

  static void await(Callable<Boolean> condition) throws Exception {
    for (long until = System.currentTimeMillis() + 30_000; !condition.call(); Thread.sleep(100)) {
      if (System.currentTimeMillis() > until) throw new AssertionError("timed out");
    }
  }

  static void refused(Class<? extends KafkaException> kind, Runnable call) {
    try {
      call.run();
    } catch (KafkaException error) {
      if (kind.isInstance(error) || kind.isInstance(error.getCause())) return;
      throw error;
    }
    throw new AssertionError("not refused with " + kind.getSimpleName());
  }

  void outcomes() throws Exception {
    try (var producer = producer(60_000)) {
      begin(producer, "a");
      Lane.equal(stableOffset(), 0L);
      producer.commitTransaction();
      begin(producer, "aborted");
      producer.abortTransaction();
      producer.beginTransaction();
      producer.abortTransaction();
      begin(producer, "b");
      producer.commitTransaction();
    }
    expect("read_committed", "a", "b");
    expect("read_uncommitted", "a", "aborted", "b");
    var features = Lane.admin.describeFeatures().featureMetadata().get().finalizedFeatures();
    Lane.equal(features.get("transaction.version").maxVersionLevel(), (short) 2);
  }

  void fencing() throws Exception {
    try (var zombie = producer(60_000)) {
      begin(zombie, "zombie");
      try (var successor = producer(60_000)) {
        begin(successor, "successor");
        refused(ProducerFencedException.class, zombie::commitTransaction);
        successor.commitTransaction();
        begin(successor, "fenced by Admin");
        Lane.admin.fenceProducers(List.of(name)).all().get();
        refused(ProducerFencedException.class, successor::commitTransaction);
      }
    }
    expect("read_committed", "successor");
  }

  void timeout() throws Exception {
    try (var producer = producer(5000)) {
      begin(producer, "late");
      await(() -> stableOffset() > 0);
      refused(InvalidTxnStateException.class, producer::commitTransaction);
    }
    try (var producer = producer(60_000)) {
      begin(producer, "in time");
      producer.commitTransaction();
    }
    expect("read_committed", "in time");
  }

  void offsets() throws Exception {
    Lane.numbers(name, 0, 10);
    try (var producer = producer(60_000); var consumer = Lane.consumer("group.id", name)) {
      consumer.subscribe(List.of(name));
      Lane.take(consumer, 10);
      var member = consumer.groupMetadata();
      producer.beginTransaction();
      producer.sendOffsetsToTransaction(Map.of(first, new OffsetAndMetadata(4)), member);
      producer.commitTransaction();
      producer.beginTransaction();
      producer.sendOffsetsToTransaction(Map.of(first, new OffsetAndMetadata(9)), member);
      refused(TimeoutException.class, () -> consumer.committed(Set.of(first), Duration.ofMillis(500)));
      producer.abortTransaction();
      Lane.equal(consumer.committed(Set.of(first)).get(first).offset(), 4L);
      consumer.unsubscribe();
      producer.beginTransaction();
      refused(CommitFailedException.class,
          () -> producer.sendOffsetsToTransaction(Map.of(first, new OffsetAndMetadata(10)), member));
      producer.abortTransaction();
    }
  }

  /** Runs the tool in this JVM, which saves a start for each command. */
  static void prints(String expected, String line) throws Exception {
    var output = new ByteArrayOutputStream();
    PrintStream console = System.out;
    System.setOut(new PrintStream(output));
    Exit.setExitProcedure((code, message) -> Lane.equal(code, 0));
    try {
      TransactionsCommand.main(("--bootstrap-server " + Lane.bootstrap + " " + line).split(" "));
    } finally {
      System.setOut(console);
    }
    if (!Pattern.compile(expected).matcher(output.toString()).find()) {
      throw new AssertionError(line + " printed " + output);
    }
  }

  void tool() throws Exception {
    String partition = " --topic " + name + " --partition 0";
    try (var producer = producer(60_000)) {
      begin(producer, "open");
      prints(name + "\\s+\\d+\\s+\\d+\\s+Ongoing", "list");
      prints("Ongoing\\s+60000\\s.*" + name + "-1", "describe --transactional-id " + name);
      prints("\\n(\\S+\\s+){3}0\\s+\\d+\\s+0\\s*$", "describe-producers" + partition);
      // The coordinator knows this transaction, so the table has only its head.
      prints("^Topic.*\\s*$", "find-hanging --max-transaction-timeout 0" + partition);
      prints("^$", "abort --start-offset 0" + partition);
      Lane.equal(stableOffset(), 2L);
      prints("^$", "forceTerminateTransaction --transactionalId " + name);
      refused(ProducerFencedException.class, producer::commitTransaction);
    }
  }
}
