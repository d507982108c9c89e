import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.streaming.Trigger;

/**
 * Copies the values of two topics to files, which is exactly once, and to a topic, which is at
 * least once. The argument is the brokers.
 */
public class Job {
  public static void main(String[] args) throws Exception {
    var spark = SparkSession.builder()
        .master("local[2]")
        .config("spark.ui.enabled", false)
        .config("spark.driver.host", "127.0.0.1")
        .config("spark.driver.bindAddress", "127.0.0.1")
        .config("spark.log.level", "WARN")
        .config("spark.sql.streaming.checkpointLocation", "checkpoints")
        .getOrCreate();
    var values = spark.readStream().format("kafka")
        .option("kafka.bootstrap.servers", args[0])
        .option("kafka.isolation.level", "read_committed")
        .option("subscribe", "input,compacted")
        .option("startingOffsets", "earliest")
        .option("maxOffsetsPerTrigger", 1000)
        .load()
        .selectExpr("cast(value as string)");
    var trigger = Trigger.ProcessingTime("5 seconds");
    values.writeStream().queryName("files").trigger(trigger).format("text").start("files");
    values.writeStream().queryName("topic").trigger(trigger).format("kafka")
        .option("kafka.bootstrap.servers", args[0])
        .option("topic", "output")
        .start();
    spark.streams().awaitAnyTermination();
  }
}
