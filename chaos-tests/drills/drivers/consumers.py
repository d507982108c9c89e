"""The consumers of the drills, with librdkafka. ../consumers.ts describes the commands."""
import sys
import threading

from confluent_kafka import Consumer, TopicPartition


def consume(mode, name, stopped):
    settings = {
        'bootstrap.servers': sys.argv[1],
        'group.id': name,
        'auto.offset.reset': 'earliest',
        'enable.auto.offset.store': False,
        **dict(setting.split('=') for setting in sys.argv[2:]),
    }
    if mode == 'slow':
        settings.update({'session.timeout.ms': 6000, 'max.poll.interval.ms': 6000})
    consumer = Consumer(settings)
    consumer.subscribe([name])
    while not stopped.is_set():
        record = consumer.poll(1)
        if record is None or record.error():
            continue
        if mode == 'slow':
            stopped.wait(12)
        elif record.value() == b'poison':
            consumer.seek(TopicPartition(name, record.partition(), record.offset()))
            stopped.wait(2)
        else:
            consumer.store_offsets(record)
    consumer.close()


running = {}
for line in sys.stdin:
    mode, name = line.split()
    if mode == 'stop':
        running.pop(name).set()
    else:
        running[name] = threading.Event()
        threading.Thread(target=consume, args=(mode, name, running[name])).start()
