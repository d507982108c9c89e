"""Runs a snippet that `odradek dev --secure` prints, unchanged. Arguments: CLIENT LINE."""

import asyncio
import logging
import ssl
import sys

TOPIC = "pasted"
LIMIT_S = 20


def kafka_python(line):
    from kafka import KafkaProducer

    producer = eval(line, {"KafkaProducer": KafkaProducer})
    producer.send(TOPIC, b"hello").get(LIMIT_S)


def aiokafka(line):
    from aiokafka import AIOKafkaProducer

    async def send():
        async with eval(line, {"AIOKafkaProducer": AIOKafkaProducer, "ssl": ssl}) as producer:
            await producer.send_and_wait(TOPIC, b"hello")

    asyncio.run(send())


def confluent_kafka(line):
    from confluent_kafka import Producer

    producer = eval(line, {"Producer": Producer})
    faults = []
    producer.produce(TOPIC, b"hello", callback=lambda error, _: faults.append(error))
    if producer.flush(LIMIT_S) > 0 or faults != [None]:
        raise RuntimeError(f"not acknowledged: {faults}")


CLIENTS = {"kafka-python": kafka_python, "aiokafka": aiokafka, "confluent-kafka": confluent_kafka}
logging.basicConfig()  # authentication errors may appear only in the log
CLIENTS[sys.argv[1]](sys.argv[2])
