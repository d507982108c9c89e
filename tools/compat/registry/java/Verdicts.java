import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;
import org.apache.avro.SchemaCompatibility.SchemaCompatibilityType;

/** Reads a file with a reader's and a writer's schema on each line, and prints Avro's verdicts. */
public class Verdicts {
  public static void main(String[] args) throws Exception {
    for (String line : Files.readAllLines(Path.of(args[0]))) {
      String[] pair = line.split("\t");
      System.out.println(verdict(pair[0], pair[1]));
    }
  }

  static String verdict(String readerText, String writerText) {
    Schema reader;
    Schema writer;
    try {
      reader = new Schema.Parser().parse(readerText);
      writer = new Schema.Parser().parse(writerText);
    } catch (RuntimeException invalid) {
      return "invalid";
    }
    var type = SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getType();
    return (type == SchemaCompatibilityType.COMPATIBLE ? "compatible " : "incompatible ") + reader;
  }
}
