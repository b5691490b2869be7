// A converter for Kafka Connect with Confluent's wire format and registry API. Confluent's own is
// not on Maven Central. Apicurio's AvroData makes the schemas and values, and Avro encodes them.
import com.fasterxml.jackson.databind.ObjectMapper;
import io.apicurio.registry.utils.converter.avro.AvroData;
import java.io.ByteArrayOutputStream;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.ByteBuffer;
import java.util.HashMap;
import java.util.Map;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.io.EncoderFactory;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.errors.DataException;
import org.apache.kafka.connect.storage.Converter;

public class RegistryConverter implements Converter {
  private final AvroData data = new AvroData(100);
  private final ObjectMapper json = new ObjectMapper();
  private final Map<String, Integer> ids = new HashMap<>();
  private String url;

  @Override
  public void configure(Map<String, ?> settings, boolean isKey) {
    url = (String) settings.get("schema.registry.url");
  }

  private int register(String topic, String schema) throws Exception {
    if (ids.containsKey(schema)) return ids.get(schema);
    var body = json.writeValueAsString(Map.of("schema", schema));
    var request = HttpRequest.newBuilder(URI.create(url + "/subjects/" + topic + "-value/versions"))
        .header("content-type", "application/vnd.schemaregistry.v1+json")
        .POST(HttpRequest.BodyPublishers.ofString(body));
    var reply = HttpClient.newHttpClient().send(request.build(), HttpResponse.BodyHandlers.ofString());
    if (reply.statusCode() != 200) throw new DataException(reply.body());
    ids.put(schema, json.readTree(reply.body()).get("id").asInt());
    return ids.get(schema);
  }

  @Override
  public byte[] fromConnectData(String topic, Schema schema, Object value) {
    if (value == null) return null;
    try {
      var avro = data.fromConnectSchema(schema);
      var out = new ByteArrayOutputStream();
      out.write(ByteBuffer.allocate(5).put((byte) 0).putInt(register(topic, avro.toString())).array());
      var encoder = EncoderFactory.get().directBinaryEncoder(out, null);
      new GenericDatumWriter<>(avro).write(data.fromConnectData(schema, value), encoder);
      return out.toByteArray();
    } catch (Exception cause) {
      throw new DataException(cause);
    }
  }

  @Override
  public SchemaAndValue toConnectData(String topic, byte[] value) {
    throw new UnsupportedOperationException("The lane has only source connectors");
  }
}
