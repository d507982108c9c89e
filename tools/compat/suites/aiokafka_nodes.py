"""A pytest plugin that points aiokafka's own suite at nodes that are already running.

The suite normally starts Kafka in a container. A plugin cannot override the fixtures in its
conftest, so this one supplies their values before they run."""

import os
from types import SimpleNamespace

import pytest

HOST, PORT = os.environ["SUITE_BOOTSTRAP"].split(":")
# The TLS and SASL fixtures get a port on which nothing listens.
CLOSED_PORT = 1

NODE = SimpleNamespace(
    host=HOST,
    port=int(PORT),
    ssl_port=CLOSED_PORT,
    sasl_plain_port=CLOSED_PORT,
    sasl_ssl_port=CLOSED_PORT,
    container=SimpleNamespace(),
    hosts=[os.environ["SUITE_BOOTSTRAP"]],
)

ANSWERS = {
    "docker": SimpleNamespace(),
    "kafka_image": "none",
    "ssl_folder": SimpleNamespace(),
    "kafka_server": NODE,
    "acl_manager": SimpleNamespace(),
    "kafka_config": SimpleNamespace(),
    "kerberos_utils": SimpleNamespace(),
}


@pytest.hookimpl(tryfirst=True)
def pytest_fixture_setup(fixturedef, request):
    value = ANSWERS.get(fixturedef.argname)
    if value is not None:
        fixturedef.cached_result = (value, fixturedef.cache_key(request), None)
    return value
