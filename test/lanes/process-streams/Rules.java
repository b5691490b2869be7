// Runs cases in Kafka Streams' test driver. Each line of the input is `TYPE A B GRACE EMIT`, and
// then records as `TOPIC,KEY,TIME,VALUE`. An empty value is null, and a missing one is the time.
// It prints one line for each record: the results that it has caused.
import java.io.*;
import java.time.Duration;
import java.util.*;
import java.util.function.Function;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.processor.StateStore;

public class Rules {
  public static void main(String[] args) throws IOException {
    Properties settings = new Properties();
    settings.put("state.dir", args[0]);
    settings.put("default.key.serde", Serdes.StringSerde.class);
    settings.put("default.value.serde", Serdes.StringSerde.class);
    settings.put("statestore.cache.max.bytes", 0);
    // By default, Streams looks for closed windows only once a second.
    settings.put("__emit.interval.ms.kstreams.outer.join.spurious.results.fix__", 0L);
    settings.put("__emit.interval.ms.kstreams.windowed.aggregation__", 0L);
    BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = in.readLine()) != null; ) run(line.split(" "), settings);
  }

  static void run(String[] words, Properties settings) {
    StreamsBuilder builder = new StreamsBuilder();
    List<String> results = new ArrayList<>();
    KStream<String, ?> program =
        words[0].contains("-") ? table(builder, words).toStream() : program(builder, words);
    program.foreach((key, value) -> results.add(key + "=" + value));
    try (TopologyTestDriver driver = new TopologyTestDriver(builder.build(), settings)) {
      for (int at = 5; at < words.length; at++) {
        String[] record = words[at].split(",", -1);
        String value = record[record.length - 1];
        driver.createInputTopic(record[0], new StringSerializer(), new StringSerializer())
            .pipeInput(record[1], value.isEmpty() ? null : value, Long.parseLong(record[2]));
        System.out.println(String.join(" ", results));
        results.clear();
      }
    }
  }

  static KStream<String, ?> program(StreamsBuilder builder, String[] words) {
    Duration a = ms(words[1]), b = ms(words[2]), grace = ms(words[3]);
    EmitStrategy emit =
        words[4].equals("final") ? EmitStrategy.onWindowClose() : EmitStrategy.onWindowUpdate();
    KStream<String, String> left = builder.stream("left"), right = builder.stream("right");
    KGroupedStream<String, String> keys = left.groupByKey();
    JoinWindows reach = JoinWindows.ofTimeDifferenceAndGrace(a, grace).after(b);
    ValueJoiner<String, String, String> pair = (l, r) -> l + "+" + r;
    return switch (words[0]) {
      case "inner" -> left.join(right, pair, reach);
      case "left" -> left.leftJoin(right, pair, reach);
      case "outer" -> left.outerJoin(right, pair, reach);
      case "session" -> named(keys.windowedBy(SessionWindows.ofInactivityGapAndGrace(a, grace))
          .emitStrategy(emit).count(kept(a.plus(grace).plusMillis(1))));
      case "sliding" -> named(keys.windowedBy(SlidingWindows.ofTimeDifferenceAndGrace(a, grace))
          .emitStrategy(emit).count(kept(Duration.ofDays(1))));
      default -> named(keys.windowedBy(TimeWindows.ofSizeAndGrace(a, grace).advanceBy(b))
          .emitStrategy(emit).count(kept(Duration.ofDays(1))));
    };
  }

  /** The programs of tables.ts. */
  static KTable<String, ?> table(StreamsBuilder builder, String[] words) {
    String[] type = words[0].split("-");
    return switch (type[0]) {
      case "where" -> rows(builder, type[1]).filter((key, value) -> digitIn(value) % 2 == 0);
      case "key", "foreign" -> joined(builder, type);
      default -> type[1].equals("window")
          ? regrouped(windows(builder, words), type[2])
          : regrouped(rows(builder, type[1]), type[2]);
    };
  }

  static KTable<String, String> rows(StreamsBuilder builder, String source) {
    return switch (source) {
      case "total" -> builder.<String, String>stream("left").groupByKey().count()
          .mapValues(Rules::asRow);
      case "filtered" -> rows(builder, "table").filter((key, value) -> digitIn(value) % 2 == 0);
      case "joined" -> joined(builder, "foreign", "inner");
      default -> builder.table("left");
    };
  }

  static KTable<Windowed<String>, String> windows(StreamsBuilder builder, String[] words) {
    return builder.<String, String>stream("left").groupByKey()
        .windowedBy(TimeWindows.ofSizeAndGrace(ms(words[1]), ms(words[3])).advanceBy(ms(words[2])))
        .count(kept(Duration.ofDays(1))).mapValues(Rules::asRow);
  }

  static KTable<String, String> joined(StreamsBuilder builder, String... type) {
    KTable<String, String> left = builder.table("left");
    KTable<String, String> right = type.length > 2 ? left : builder.table("right");
    ValueJoiner<String, String, String> pair = (l, r) -> l + "+" + r;
    Function<String, String> foreignKey = value -> value.startsWith("-") ? null : keyIn(value);
    return switch (type[0] + " " + type[1]) {
      case "key inner" -> left.join(right, pair);
      case "key left" -> left.leftJoin(right, pair);
      case "key outer" -> left.outerJoin(right, pair);
      case "foreign inner" -> left.join(right, foreignKey, pair);
      default -> left.leftJoin(right, foreignKey, pair);
    };
  }

  static <K> KTable<String, ?> regrouped(KTable<K, String> rows, String fold) {
    KGroupedTable<String, Integer> digits = rows.groupBy(
        (key, value) -> KeyValue.pair(keyIn(value), digitIn(value)),
        Grouped.with(Serdes.String(), Serdes.Integer()));
    return switch (fold) {
      case "count" -> digits.count();
      case "reduce" -> digits.reduce(Integer::sum, (total, digit) -> total - digit);
      default -> digits.aggregate(() -> "#", (key, digit, total) -> total + digit,
          (key, digit, total) -> total.replaceFirst(digit.toString(), ""));
    };
  }

  /** Streams gives a new key the old count 0, and would subtract a row that it never added. */
  static String asRow(Long count) {
    return count == 0 ? null : "k" + (count >> 1) % 3 + ":" + count % 10;
  }

  static String keyIn(String value) {
    return value.substring(0, value.indexOf(':'));
  }

  static int digitIn(String value) {
    return value.charAt(value.length() - 1) - '0';
  }

  /** With its default retention, Streams forgets some windows before it has closed them. */
  static <S extends StateStore> Materialized<String, Long, S> kept(Duration retention) {
    return Materialized.<String, Long, S>as("counts").withRetention(retention);
  }

  static KStream<String, Long> named(KTable<Windowed<String>, Long> counts) {
    return counts.toStream((k, n) -> k.key() + "@" + k.window().start() + "-" + k.window().end());
  }

  static Duration ms(String text) {
    return Duration.ofMillis(Long.parseLong(text));
  }
}
