// The word count of Kafka Streams, from the topic `lines` to the topic `counts`. Takes its settings
// as key=value, and exits if a stream thread fails.
import java.util.Arrays;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.*;

public final class WordCount {
  public static void main(String[] args) {
    var settings = new Properties();
    for (String arg : args) settings.put(arg.split("=")[0], arg.split("=")[1]);
    var text = Serdes.String();
    var builder = new StreamsBuilder();
    builder
        .stream("lines", Consumed.with(text, text))
        .flatMapValues(line -> Arrays.asList(line.split(" ")))
        .groupBy((key, word) -> word, Grouped.with(text, text))
        .count()
        .toStream()
        .to("counts", Produced.with(text, Serdes.Long()));
    var streams = new KafkaStreams(builder.build(), settings);
    streams.setStateListener((now, before) -> {
      if (now == KafkaStreams.State.ERROR) Runtime.getRuntime().halt(1);
    });
    streams.start();
  }
}
