"""The year's driver for kafka-python."""
import logging

from driver import BROKERS, NAME, REST, ROLE, messages, report, say, until_end_of_input
from kafka import KafkaConsumer, KafkaProducer
from kafka.errors import KafkaConnectionError

logging.basicConfig(level=logging.WARNING)
common = {'bootstrap_servers': BROKERS.split(','), 'client_id': NAME}

if ROLE == 'produce':
    producer = KafkaProducer(**common)
    for topic, key, value in messages():
        sent = producer.send(topic, key=key, value=value)
        sent.add_callback(lambda _, value=value: report(value))
        sent.add_errback(lambda error, value=value: report(value, error))
    producer.close()
else:
    consumer = KafkaConsumer(*REST, group_id=NAME, **common)
    # This loop, the long timeout and the retry avoid problems that docs/build/clients.md describes.
    for topic in REST:
        consumer.partitions_for_topic(topic)
    for _ in until_end_of_input():
        try:
            polled = consumer.poll(timeout_ms=3000)
        except KafkaConnectionError:
            continue
        for records in polled.values():
            for record in records:
                say('read', record.topic, record.partition, record.offset)
    consumer.close()
