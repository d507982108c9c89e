import java.util.Collection;
import java.util.HashSet;
import java.util.Set;
import org.apache.kafka.common.TopicPartition;

/**
 * The partitions of a group member. The member's thread changes them, and other threads read
 * immutable snapshots, so a check never sees half of a rebalance callback.
 */
final class Assignment {
  private volatile Set<TopicPartition> current = Set.of();

  Set<TopicPartition> snapshot() {
    return current;
  }

  int size() {
    return current.size();
  }

  void addAll(Collection<TopicPartition> partitions) {
    Set<TopicPartition> next = new HashSet<>(current);
    next.addAll(partitions);
    current = Set.copyOf(next);
  }

  void removeAll(Collection<TopicPartition> partitions) {
    Set<TopicPartition> next = new HashSet<>(current);
    next.removeAll(partitions);
    current = Set.copyOf(next);
  }
}
