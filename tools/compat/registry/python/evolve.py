"""Prints generated chains of Avro schemas, with records and what fastavro reads from them."""
import copy
import io
import itertools
import json
import random
import sys

import fastavro

random.seed(sys.argv[1])
numbers = itertools.count()
PROMOTED = {"int": "long", "long": "double", "string": ["string", "null"]}


def new_record(depth):
    fields = [new_field(depth + 1) for _ in range(3)]
    return {"type": "record", "name": f"R{next(numbers)}", "fields": fields}


def new_field(depth):
    kinds = ["int", "long", "string", "boolean", ["null", "long"]]
    if depth < 3:
        inner = new_record(depth)
        kinds += [inner, {"type": "array", "items": inner}, {"type": "map", "values": inner}]
    return {"name": f"f{next(numbers)}", "type": random.choice(kinds)}


def value_of(kind):
    if isinstance(kind, list):
        return value_of(random.choice(kind))
    if isinstance(kind, str):
        n = random.randint(-99, 99)
        values = {"int": n, "long": n << 33, "double": n / 4, "string": f"é{n}", "boolean": n > 0}
        return values.get(kind)
    if kind["type"] == "array":
        return [value_of(kind["items"]) for _ in range(2)]
    if kind["type"] == "map":
        return {"key": value_of(kind["values"])}
    return {field["name"]: value_of(field["type"]) for field in kind["fields"]}


def evolve(record):
    fields = record["fields"]
    random.shuffle(fields)
    if random.random() < 0.3:
        fields.pop()
    for field in fields:
        kind = field["type"]
        if random.random() < 0.3:
            field["aliases"] = [*field.get("aliases", []), field["name"]]
            field["name"] = f"f{next(numbers)}"
        if isinstance(kind, dict):
            evolve(kind.get("items") or kind.get("values") or kind)
        elif isinstance(kind, str) and random.random() < 0.3:
            field["type"] = PROMOTED.get(kind, kind)
    added = new_field(3)
    default = None if isinstance(added["type"], list) else value_of(added["type"])
    fields.append({**added, "default": default})
    return record


def leaves(kind, value, path):
    """Yields the SQL expression and the value of each scalar, also under its earlier names."""
    if not isinstance(kind, dict):
        yield path[1:], value
    elif kind["type"] == "array":
        yield from leaves(kind["items"], value[1], f"{path}[2]")
    elif kind["type"] == "map":
        yield from leaves(kind["values"], value["key"], f"{path}['key']")
    else:
        for field in kind["fields"]:
            for name in [field["name"], *field.get("aliases", [])]:
                yield from leaves(field["type"], value[field["name"]], f"{path}.{name}")


def chain():
    schemas = [new_record(0)]
    for _ in range(3):
        schemas.append(evolve(copy.deepcopy(schemas[-1])))
    records = []
    for version in random.choices(range(len(schemas)), k=4):
        data = io.BytesIO()
        fastavro.schemaless_writer(data, schemas[version], value_of(schemas[version]))
        data.seek(0)
        value = fastavro.schemaless_reader(data, schemas[version], schemas[-1])
        row = dict(leaves(schemas[-1], value, ""))
        records.append({"version": version, "hex": data.getvalue().hex(), "row": row})
    return {"schemas": [json.dumps(schema) for schema in schemas], "records": records}


print(json.dumps([chain() for _ in range(int(sys.argv[2]))]))
