"""A librdkafka consumer for the benchmark. It reads a number of records from the start of a
topic, and prints the elapsed seconds."""
import sys
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

bootstrap, topic, left = sys.argv[1], sys.argv[2], int(sys.argv[3])
# By default, librdkafka pauses fetching for a second whenever its queue is full.
consumer = Consumer({'bootstrap.servers': bootstrap, 'group.id': 'backlog', 'enable.auto.commit': False,
                     'fetch.queue.backoff.ms': 5})
partitions = consumer.list_topics(topic, 30).topics[topic].partitions
began = time.monotonic()
consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in partitions])
while left > 0:
    messages = consumer.consume(min(left, 2000), 60)
    if not messages or messages[-1].error():
        sys.exit(f'{left} records are missing')
    left -= len(messages)
print(time.monotonic() - began)
consumer.close()
