// The year's driver for the Java client. driver.ts describes the protocol.
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

void main(String[] args) {
    var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", args[1], "client.id", args[2]));
    if (args[0].equals("produce")) {
        produce(settings);
    } else {
        settings.put("group.id", args[2]);
        consume(settings, List.of(args).subList(3, args.length));
    }
}

void produce(Map<String, Object> settings) {
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
        for (String line; (line = IO.readln()) != null; ) {
            for (var word : line.split(" ")) {
                var parts = word.split(":");
                producer.send(new ProducerRecord<>(parts[0], parts[1], parts[2]), (_, error) ->
                    IO.println(error == null ? "acked " + parts[2] : "failed " + parts[2] + " " + error));
            }
        }
    }
}

void consume(Map<String, Object> settings, List<String> topics) {
    var input = Thread.ofPlatform().daemon().start(IO::readln);
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
        consumer.subscribe(topics);
        while (input.isAlive()) {
            for (var record : consumer.poll(Duration.ofMillis(200))) {
                IO.println("read " + record.topic() + " " + record.partition() + " " + record.offset());
            }
        }
    }
}
