import java.io.ByteArrayOutputStream;
import java.nio.charset.StandardCharsets;
import java.util.HexFormat;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.io.DecoderFactory;
import org.apache.avro.io.Encoder;
import org.apache.avro.io.EncoderFactory;
import org.apache.avro.util.RandomData;

/**
 * Usage: Values SCHEMA [HEX...]. Prints each value in hex and in Avro's JSON, separated by a tab.
 * Without values, it generates some.
 */
public class Values {
  public static void main(String[] args) throws Exception {
    Schema schema = new Schema.Parser().parse(args[0]);
    if (args.length == 1) for (Object value : new RandomData(schema, 100, 1L)) print(schema, value);
    for (int at = 1; at < args.length; at++) {
      var decoder = DecoderFactory.get().binaryDecoder(HexFormat.of().parseHex(args[at]), null);
      print(schema, new GenericDatumReader<>(schema).read(null, decoder));
    }
  }

  static void print(Schema schema, Object value) throws Exception {
    var binary = new ByteArrayOutputStream();
    var json = new ByteArrayOutputStream();
    var factory = EncoderFactory.get();
    for (Encoder encoder : new Encoder[] {factory.blockingBinaryEncoder(binary, null), factory.jsonEncoder(schema, json)}) {
      new GenericDatumWriter<>(schema).write(value, encoder);
      encoder.flush();
    }
    System.out.println(HexFormat.of().formatHex(binary.toByteArray()) + "\t" + json.toString(StandardCharsets.UTF_8));
  }
}
