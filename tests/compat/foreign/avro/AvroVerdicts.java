import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.File;
import org.apache.avro.AvroRuntimeException;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

/** Reads a JSON file with pairs of schemas, and writes Apache Avro's verdict on each pair to a second file. */
public class AvroVerdicts {
  public static void main(String[] args) throws Exception {
    ObjectMapper mapper = new ObjectMapper();
    ArrayNode verdicts = mapper.createArrayNode();
    for (JsonNode pair : mapper.readTree(new File(args[0]))) {
      ObjectNode verdict = verdicts.addObject();
      Schema first = parse(pair.get(0).textValue(), verdict.putObject("first"));
      Schema second = parse(pair.get(1).textValue(), verdict.putObject("second"));
      if (first == null || second == null) continue;
      verdict.put("backward", canRead(second, first));
      verdict.put("forward", canRead(first, second));
    }
    mapper.writeValue(new File(args[1]), verdicts);
  }

  static Schema parse(String text, ObjectNode result) {
    try {
      Schema schema = new Schema.Parser().parse(text);
      result.put("text", schema.toString());
      return schema;
    } catch (RuntimeException e) {
      result.put("error", e.toString());
      return null;
    }
  }

  /** Returns null if the check throws, as it does if a field and its aliases match several fields of any record that it tries. */
  static Boolean canRead(Schema reader, Schema writer) {
    try {
      return SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getType()
          == SchemaCompatibility.SchemaCompatibilityType.COMPATIBLE;
    } catch (AvroRuntimeException e) {
      return null;
    }
  }
}
