// Transactional Java producers that commit, abort without waiting for their batches, and outlast
// their timeout. They stop at the first line of standard input. Each output line is a `Line` of
// ../cluster/load.ts. Arguments: bootstrap servers, producers, transactions a second, partitions.
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringSerializer;

public class Transactors {
  static final int TIMEOUT_MS = 3000;
  static volatile boolean isStopping;

  final String id;
  final String[] args;
  final Random random = new Random();
  String client;
  int names;

  Transactors(String id, String[] args) {
    this.id = id;
    this.args = args;
  }

  static double now() {
    return System.nanoTime() / 1e6;
  }

  void record(String kind, String partition, double invoked, boolean isOk, String fields) {
    System.out.println(String.format(Locale.ROOT,
        "{\"kind\":\"%s\",\"client\":\"%s\",\"partition\":\"%s\",\"invokedAt\":%f,"
            + "\"completedAt\":%f,\"outcome\":\"%s\"%s}",
        kind, client, partition, invoked, now(), isOk ? "ok" : "unknown", fields));
  }

  void end(KafkaProducer<String, String> producer, String transaction, boolean isCommit) {
    double invoked = now();
    boolean isOk = false;
    try {
      if (isCommit) producer.commitTransaction();
      else producer.abortTransaction();
      isOk = true;
    } finally {
      record("end", id, invoked, isOk,
          ",\"transaction\":\"" + transaction + "\",\"isCommit\":" + isCommit);
    }
  }

  void transact(KafkaProducer<String, String> producer) throws InterruptedException {
    String transaction = id + ".t" + names++;
    List<String> partitions = new ArrayList<>(Arrays.asList(args).subList(3, args.length));
    Collections.shuffle(partitions, random);
    List<String> chosen = partitions.subList(0, 2);
    Map<String, Long> offsets = new ConcurrentHashMap<>();
    CountDownLatch answers = new CountDownLatch(chosen.size());
    double invoked = now();
    double draw = random.nextDouble();
    producer.beginTransaction();
    try {
      for (String name : chosen) {
        String[] place = name.split("-");
        var sent = new ProducerRecord<>(place[0], Integer.valueOf(place[1]), transaction, transaction);
        producer.send(sent, (stored, error) -> {
          if (error == null) offsets.put(name, stored.offset());
          answers.countDown();
        });
      }
      answers.await(draw < 0.05 ? random.nextInt(10) : 1500, TimeUnit.MILLISECONDS);
    } finally {
      for (String name : chosen) {
        Long offset = offsets.get(name);
        record("send", name, invoked, offset != null,
            ",\"value\":\"" + transaction + "\",\"transaction\":\"" + transaction + "\""
                + (offset == null ? "" : ",\"offset\":" + offset));
      }
    }
    if (draw > 0.998) Thread.sleep(TIMEOUT_MS + 200);
    boolean isCommit = draw >= 0.15 && offsets.size() == chosen.size();
    try {
      end(producer, transaction, isCommit);
    } catch (KafkaException error) {
      if (!isCommit) throw error;
      end(producer, transaction, false);
    }
  }

  /** Starts a new producer after an error that an abort does not cure. */
  void run() throws InterruptedException {
    Map<String, Object> settings = Map.of(
        "bootstrap.servers", args[0], "transactional.id", id, "transaction.timeout.ms", TIMEOUT_MS,
        "linger.ms", 0, "request.timeout.ms", 1100, "delivery.timeout.ms", 2000,
        "max.block.ms", 15_000, "retry.backoff.ms", 20, "reconnect.backoff.max.ms", 100,
        "socket.connection.setup.timeout.ms", 1000);
    while (!isStopping) {
      client = id + ".p" + names++;
      var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
      try {
        double invoked = now();
        producer.initTransactions();
        record("init", id, invoked, true, "");
        while (!isStopping) {
          transact(producer);
          Thread.sleep(1000 / Integer.parseInt(args[2]));
        }
      } catch (KafkaException | IllegalStateException error) {
        System.err.println(client + ": " + error);
      } finally {
        producer.close(Duration.ZERO);
      }
    }
  }

  public static void main(String[] args) throws Exception {
    List<Thread> threads = new ArrayList<>();
    for (int i = 0; i < Integer.parseInt(args[1]); i++) {
      Transactors one = new Transactors("java." + i, args);
      threads.add(new Thread(() -> {
        try {
          one.run();
        } catch (Throwable error) {
          error.printStackTrace();
          System.exit(1);
        }
      }));
    }
    threads.forEach(Thread::start);
    System.in.read();
    isStopping = true;
    for (Thread thread : threads) thread.join();
    System.exit(0);
  }
}
