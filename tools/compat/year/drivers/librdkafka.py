"""The year's driver for librdkafka."""
import sys
import threading

from confluent_kafka import Consumer, KafkaException, Producer
from driver import BROKERS, NAME, REST, ROLE, messages, report, say, until_end_of_input

common = {'bootstrap.servers': BROKERS, 'client.id': NAME}

if ROLE == 'produce':
    producer = Producer(common | {'enable.idempotence': 'idempotent' in REST})
    done = threading.Event()

    def serve_reports():
        while not done.is_set():
            producer.poll(0.1)

    threading.Thread(target=serve_reports).start()
    try:
        for topic, key, value in messages():
            producer.produce(topic, value, key, on_delivery=lambda error, sent: report(sent.value(), error))
    finally:
        done.set()
else:
    consumer = Consumer(common | {'group.id': NAME})
    consumer.subscribe(REST)
    for _ in until_end_of_input():
        record = consumer.poll(0.1)
        if record is None:
            continue
        if record.error() is None:
            say('read', record.topic(), record.partition(), record.offset())
        elif record.error().fatal():
            raise KafkaException(record.error())
        else:
            print(record.error(), file=sys.stderr)
    consumer.close()
