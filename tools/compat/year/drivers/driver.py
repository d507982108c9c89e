"""The protocol of driver.ts, for the Python drivers."""
import sys
import threading

ROLE, BROKERS, NAME, *REST = sys.argv[1:]


def say(*words):
    sys.stdout.write(' '.join(map(str, words)).replace('\n', ' ') + '\n')
    sys.stdout.flush()


def messages():
    """Yields the topic, key and value of each record of the input."""
    for line in sys.stdin:
        for word in line.split():
            topic, key, value = word.split(':')
            yield topic, key.encode(), value.encode()


def report(value, error=None):
    if error is None:
        say('acked', value.decode())
    else:
        say('failed', value.decode(), error)


def until_end_of_input():
    """Yields for as long as the input is open."""
    reader = threading.Thread(target=sys.stdin.read, daemon=True)
    reader.start()
    while reader.is_alive():
        yield
