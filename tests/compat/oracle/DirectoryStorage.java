import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import org.apache.kafka.server.log.remote.storage.LogSegmentData;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata.CustomMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteResourceNotFoundException;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteStorageManager;

/** A tiered storage plugin for Apache Kafka that stores each segment and index as a file in the configured `directory`. */
public class DirectoryStorage implements RemoteStorageManager {
  private static final String SEGMENT = "SEGMENT";
  private Path directory;

  @Override
  public void configure(Map<String, ?> settings) {
    directory = Path.of((String) settings.get("directory"));
  }

  @Override
  public Optional<CustomMetadata> copyLogSegmentData(RemoteLogSegmentMetadata metadata, LogSegmentData data)
      throws RemoteStorageException {
    try {
      Files.copy(data.logSegment(), path(metadata, SEGMENT));
      Files.copy(data.offsetIndex(), path(metadata, IndexType.OFFSET.name()));
      Files.copy(data.timeIndex(), path(metadata, IndexType.TIMESTAMP.name()));
      Files.copy(data.producerSnapshotIndex(), path(metadata, IndexType.PRODUCER_SNAPSHOT.name()));
      if (data.transactionIndex().isPresent()) {
        Files.copy(data.transactionIndex().get(), path(metadata, IndexType.TRANSACTION.name()));
      }
      byte[] epochs = new byte[data.leaderEpochIndex().remaining()];
      data.leaderEpochIndex().duplicate().get(epochs);
      Files.write(path(metadata, IndexType.LEADER_EPOCH.name()), epochs);
      return Optional.empty();
    } catch (IOException error) {
      throw new RemoteStorageException(error);
    }
  }

  @Override
  public InputStream fetchLogSegment(RemoteLogSegmentMetadata metadata, int start) throws RemoteStorageException {
    return fetchLogSegment(metadata, start, Integer.MAX_VALUE - 1);
  }

  /** The end position is inclusive. */
  @Override
  public InputStream fetchLogSegment(RemoteLogSegmentMetadata metadata, int start, int end)
      throws RemoteStorageException {
    byte[] segment = read(metadata, SEGMENT);
    return new ByteArrayInputStream(segment, start, Math.min(end + 1, segment.length) - start);
  }

  @Override
  public InputStream fetchIndex(RemoteLogSegmentMetadata metadata, IndexType type) throws RemoteStorageException {
    return new ByteArrayInputStream(read(metadata, type.name()));
  }

  @Override
  public void deleteLogSegmentData(RemoteLogSegmentMetadata metadata) throws RemoteStorageException {
    try {
      Files.deleteIfExists(path(metadata, SEGMENT));
      for (IndexType type : IndexType.values()) Files.deleteIfExists(path(metadata, type.name()));
    } catch (IOException error) {
      throw new RemoteStorageException(error);
    }
  }

  @Override
  public void close() {}

  private byte[] read(RemoteLogSegmentMetadata metadata, String part) throws RemoteStorageException {
    try {
      return Files.readAllBytes(path(metadata, part));
    } catch (NoSuchFileException error) {
      throw new RemoteResourceNotFoundException(error);
    } catch (IOException error) {
      throw new RemoteStorageException(error);
    }
  }

  private Path path(RemoteLogSegmentMetadata metadata, String part) {
    return directory.resolve(metadata.remoteLogSegmentId().id() + "." + part);
  }
}
