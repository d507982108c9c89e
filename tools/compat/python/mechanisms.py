"""Produces to a secure node for a few seconds and prints the record count. Arguments: CLIENT
MECHANISM JSON."""

import asyncio
import json
import ssl
import sys
import time

from aiokafka import AIOKafkaProducer
from aiokafka.abc import AbstractTokenProvider as AsyncTokenProvider
from confluent_kafka import Producer
from kafka import KafkaProducer
from kafka.net.sasl.oauth import AbstractTokenProvider

TOPIC = "mechanisms"
PAUSE_S = 0.1
LIMIT_S = 20


class Token(AbstractTokenProvider):
    def __init__(self, text):
        self.text = text

    def token(self):
        return self.text


class AsyncToken(AsyncTokenProvider):
    def __init__(self, text):
        self.text = text

    async def token(self):
        return self.text


def kafka_python(how, given):
    options = {"bootstrap_servers": given["bootstrap"], "ssl_cafile": given["authority"]}
    if how == "SSL":
        shown = {"ssl_certfile": given["certificate"], "ssl_keyfile": given["key"]}
        options.update(shown, security_protocol="SSL")
    elif how == "OAUTHBEARER":
        options.update(sasl_oauth_token_provider=Token(given["token"]))
    else:
        login = {"sasl_plain_username": given["user"], "sasl_plain_password": given["password"]}
        options.update(login)
    if how != "SSL":
        options.update(security_protocol="SASL_SSL", sasl_mechanism=how)
    producer = KafkaProducer(**options)
    return lambda: producer.send(TOPIC, b"hello").get(LIMIT_S)


def aiokafka(how, given):
    context = ssl.create_default_context(cafile=given["authority"])
    options = {"bootstrap_servers": given["bootstrap"], "ssl_context": context}
    if how == "SSL":
        context.load_cert_chain(given["certificate"], given["key"])
        options.update(security_protocol="SSL")
    elif how == "OAUTHBEARER":
        options.update(sasl_oauth_token_provider=AsyncToken(given["token"]))
    else:
        options.update(sasl_plain_username=given["user"], sasl_plain_password=given["password"])
    if how != "SSL":
        options.update(security_protocol="SASL_SSL", sasl_mechanism=how)

    async def start():
        producer = AIOKafkaProducer(**options)
        await producer.start()
        return producer

    loop = asyncio.new_event_loop()
    producer = loop.run_until_complete(start())
    return lambda: loop.run_until_complete(producer.send_and_wait(TOPIC, b"hello"))


def confluent_kafka(how, given):
    options = given["librdkafka"]
    if how == "OAUTHBEARER":
        options["oauth_cb"] = lambda _: (given["token"], given["ends"])
    producer = Producer(options)

    def send():
        faults = []
        producer.produce(TOPIC, b"hello", callback=lambda error, _: faults.append(error))
        if producer.flush(LIMIT_S) > 0 or faults != [None]:
            raise RuntimeError(f"not acknowledged: {faults}")

    return send


CLIENTS = {"kafka-python": kafka_python, "aiokafka": aiokafka, "confluent-kafka": confluent_kafka}
name, how, text = sys.argv[1:]
given = json.loads(text)
send = CLIENTS[name](how, given)
until = time.time() + given["seconds"]
count = 0
while count == 0 or time.time() < until:
    send()
    count += 1
    time.sleep(PAUSE_S)
print(count)
