// Checks compressed batches with Apache Kafka's reader. Each input line is `yes|no TAB name TAB
// batch in base64`. `yes` means that the broker's and the consumer's iterators both return all 200
// records. Prints one line per codec and exits with 1 on a mismatch.
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Base64;
import java.util.Map;
import java.util.TreeMap;
import org.apache.kafka.common.record.internal.DefaultRecordBatch;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.MutableRecordBatch;
import org.apache.kafka.common.utils.internals.BufferSupplier;
import org.apache.kafka.common.utils.internals.CloseableIterator;

public final class Codecs {
  static final int RECORDS = 200;

  static int count(CloseableIterator<?> records) {
    int count = 0;
    try (records) {
      for (; records.hasNext(); records.next()) count++;
    }
    return count;
  }

  static boolean isRead(byte[] bytes) {
    try {
      for (MutableRecordBatch batch : MemoryRecords.readableRecords(ByteBuffer.wrap(bytes)).batches()) {
        batch.ensureValid();
        BufferSupplier buffers = BufferSupplier.create();
        if (count(((DefaultRecordBatch) batch).skipKeyValueIterator(buffers)) != RECORDS) return false;
        return count(batch.streamingIterator(buffers)) == RECORDS;
      }
      return false;
    } catch (Throwable error) {
      return false;
    }
  }

  public static void main(String[] args) throws Exception {
    Map<String, Integer> checked = new TreeMap<>();
    boolean failed = false;
    for (String line : Files.readAllLines(Path.of(args[0]))) {
      String[] row = line.split("\t");
      boolean expected = row[0].equals("yes");
      checked.merge(row[1].split(":")[0], 1, Integer::sum);
      if (isRead(Base64.getDecoder().decode(row[2])) == expected) continue;
      failed = true;
      System.out.println("FAIL  " + row[1] + ": Kafka " + (expected ? "does not read it" : "reads it"));
    }
    checked.forEach((codec, count) -> System.out.println("ok    " + codec + ": " + count + " framings"));
    System.exit(failed || checked.isEmpty() ? 1 : 0);
  }
}
