import java.util.List;
import java.util.stream.IntStream;

/** An inclusive range of versions, which is empty if `last` is below `first`. */
record Range(int first, int last) {
  /** Parses Kafka's notation: "3", "3-5", "3+" or "none". */
  static Range parse(String text) {
    if (text.equals("none")) return new Range(0, -1);
    if (text.endsWith("+")) return new Range(Integer.parseInt(text.replace("+", "")), Short.MAX_VALUE);
    String[] ends = text.split("-");
    return new Range(Integer.parseInt(ends[0].trim()), Integer.parseInt(ends[ends.length - 1].trim()));
  }

  boolean isEmpty() {
    return last < first;
  }

  boolean has(int version) {
    return first <= version && version <= last;
  }

  Range within(Range other) {
    return new Range(Math.max(first, other.first), Math.min(last, other.last));
  }

  List<Integer> all() {
    return IntStream.rangeClosed(first, last).boxed().toList();
  }

  @Override
  public String toString() {
    return isEmpty() ? "none" : first == last ? "" + first : first + "-" + last;
  }
}
