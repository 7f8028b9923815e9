// A Kafka Connect source that writes each line of a file once. Kafka's own file source is not published on Maven.
// Settings: file, topic, and lines.max (the maximum number of lines per poll).

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.source.ExactlyOnceSupport;
import org.apache.kafka.connect.source.SourceConnector;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTask;

public class FileLines extends SourceConnector {
    private Map<String, String> settings;

    @Override public String version() { return "1"; }
    @Override public void start(Map<String, String> given) { settings = given; }
    @Override public Class<? extends Task> taskClass() { return Lines.class; }
    @Override public List<Map<String, String>> taskConfigs(int tasksMax) { return List.of(settings); }
    @Override public void stop() {}
    @Override public ConfigDef config() { return new ConfigDef(); }
    @Override public ExactlyOnceSupport exactlyOnceSupport(Map<String, String> given) { return ExactlyOnceSupport.SUPPORTED; }

    public static class Lines extends SourceTask {
        private String topic;
        private Path file;
        private int linesMax;
        private long next;

        @Override public String version() { return "1"; }
        @Override public void stop() {}

        @Override public void start(Map<String, String> settings) {
            topic = settings.get("topic");
            file = Path.of(settings.get("file"));
            linesMax = Integer.parseInt(settings.get("lines.max"));
            var offset = context.offsetStorageReader().offset(source());
            next = offset == null ? 0 : (Long) offset.get("line");
        }

        @Override public List<SourceRecord> poll() throws InterruptedException {
            Thread.sleep(20);
            var records = new ArrayList<SourceRecord>();
            for (String line : linesFrom(next)) {
                next++;
                records.add(new SourceRecord(source(), Map.of("line", next), topic, 0, Schema.STRING_SCHEMA, line));
            }
            return records.isEmpty() ? null : records;
        }

        private List<String> linesFrom(long first) {
            try (var lines = Files.lines(file)) {
                return lines.skip(first).limit(linesMax).toList();
            } catch (IOException error) {
                throw new org.apache.kafka.connect.errors.ConnectException(error);
            }
        }

        private Map<String, String> source() { return Map.of("file", file.toString()); }
    }
}
