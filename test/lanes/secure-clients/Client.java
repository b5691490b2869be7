// Produces, consumes in a group and expects a denial. Takes the path of the client's properties.
// With a second argument it also commits a transaction.
import java.io.FileReader;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.serialization.*;

public class Client {
  public static void main(String[] args) throws Exception {
    var settings = new Properties();
    settings.load(new FileReader(args[0]));
    var name = "shop-" + UUID.randomUUID();
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      producer.send(new ProducerRecord<>("orders", name)).get();
      try {
        producer.send(new ProducerRecord<>("payroll", name)).get();
        throw new AssertionError("payroll was not denied");
      } catch (ExecutionException error) {
        if (!(error.getCause() instanceof TopicAuthorizationException)) throw error;
      }
    }
    settings.put("group.id", name);
    settings.put("auto.offset.reset", "earliest");
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of("orders"));
      var values = new HashSet<String>();
      while (!values.contains(name)) {
        consumer.poll(Duration.ofSeconds(1)).forEach(record -> values.add(record.value()));
      }
      consumer.commitSync();
      if (args.length > 1) transact(settings, name, consumer.groupMetadata());
    }
  }

  static void transact(Properties settings, String name, ConsumerGroupMetadata member) {
    settings.put("transactional.id", name);
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      producer.initTransactions();
      producer.beginTransaction();
      producer.send(new ProducerRecord<>("orders", name));
      producer.sendOffsetsToTransaction(Map.of(new TopicPartition("orders", 0), new OffsetAndMetadata(0)), member);
      producer.commitTransaction();
    }
    settings.put("transactional.id", "payroll");
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      producer.initTransactions();
      throw new AssertionError("the transactional id payroll was not denied");
    } catch (TransactionalIdAuthorizationException expected) {
      return;
    }
  }
}
