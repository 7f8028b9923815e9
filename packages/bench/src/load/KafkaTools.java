/*
 * Runs Kafka's performance tools repeatedly in one JVM, so that they are compiled once.
 *
 *   java -cp 'KAFKA_JARS/*' KafkaTools.java
 *
 * The program is a session (generator-session.ts). It prints {} when it is ready. A line of standard input has `producer` or `consumer` and
 * the arguments of that tool, separated by tabs. The response is the tool's output, with tabs in place of line breaks.
 */
import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.util.Arrays;
import org.apache.kafka.tools.ConsumerPerformance;
import org.apache.kafka.tools.ProducerPerformance;

public class KafkaTools {
  public static void main(String[] unused) throws Exception {
    var input = new BufferedReader(new InputStreamReader(System.in));
    var responses = System.out;
    responses.println("{}");
    for (String line; (line = input.readLine()) != null; ) {
      var output = new ByteArrayOutputStream();
      System.setOut(new PrintStream(output, true));
      String[] words = line.split("\t");
      String[] arguments = Arrays.copyOfRange(words, 1, words.length);
      if (words[0].equals("producer")) ProducerPerformance.main(arguments);
      else ConsumerPerformance.main(arguments);
      responses.println(output.toString().replace('\n', '\t'));
    }
  }
}
