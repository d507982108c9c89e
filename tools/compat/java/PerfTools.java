import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Arrays;
import org.apache.kafka.tools.ConsumerPerformance;
import org.apache.kafka.tools.ProducerPerformance;

/**
 * Runs Kafka's perf tools repeatedly in one JVM, for tools/bench/clients/perf-tools-client.ts. An
 * input line has "producer" or "consumer" and the tool's arguments, separated by tabs. The tool's
 * own output is followed by the line "done".
 */
public final class PerfTools {
  private PerfTools() {}

  public static void main(String[] unused) throws Exception {
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      String[] words = line.split("\t");
      String[] arguments = Arrays.copyOfRange(words, 1, words.length);
      if (words[0].equals("producer")) ProducerPerformance.main(arguments);
      else ConsumerPerformance.main(arguments);
      System.out.println("done");
    }
  }
}
