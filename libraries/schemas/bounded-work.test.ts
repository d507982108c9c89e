import assert from 'node:assert/strict'
import avsc from 'avsc'
import { assertCovered, SEED, shortOrLong } from '../../base/testing/test-run.ts'
import { ByteWriter } from './bytes.ts'
import { parseSchema } from './formats.ts'
import { junctionsOf } from './json/junctions.ts'
import { JsonSchema } from './json/load.ts'
import type { References } from './json/references.ts'
import type { JsonObject } from './json-text.ts'
import { Choices } from './testing/choices.ts'
import { JsonCases } from './testing/json-cases.ts'

const DEPTH = 40

const sizeOf = (value: unknown): number =>
  value instanceof Object ? Object.values(value).reduce((sum, one) => sum + sizeOf(one), 1) : 1

/** Returns a function that throws once it has been called too often. */
const budgetOf = (stepsMax: number, what: unknown) => {
  let steps = 0
  return () => {
    if (++steps > stepsMax) assert.fail(`more than ${stepsMax} steps for ${JSON.stringify(what)}`)
  }
}

/** Returns a copy of a value that throws once it has been read more often than the sizes allow. */
function metered(value: unknown, schema: unknown): unknown {
  const step = budgetOf(4 * sizeOf(value) * sizeOf(schema), schema)
  const copyOf = (one: unknown): unknown => {
    if (!(one instanceof Object)) return one
    const copy = Array.isArray(one)
      ? one.map(copyOf)
      : Object.fromEntries(Object.entries(one).map(([name, item]) => [name, copyOf(item)]))
    return new Proxy(copy, {
      get(target, name) {
        if (Object.prototype.propertyIsEnumerable.call(target, name)) step()
        return Reflect.get(target, name)
      },
    })
  }
  return copyOf(value)
}

const nested = (depth: number, leaf: unknown, wrap: (inner: unknown) => unknown): unknown =>
  depth === 0 ? leaf : wrap(nested(depth - 1, leaf, wrap))

const load = (json: unknown) => new JsonSchema(JSON.stringify(json), [])
const accepts = (schema: JsonSchema, document: unknown) =>
  schema.accepts(schema.root as JsonObject, document)

/** Returns a schema whose subschemas lead to `child` on several paths, after one step each. */
function branching(random: Choices, child: object, depth: number): object {
  const inner = () => branching(random, child, depth - 1)
  const list = () => [inner(), inner()]
  const steps = [
    () => ({ properties: { a: child, tag: { const: random.below(2) } } }),
    () => ({ patternProperties: { a: child, '^a': child } }),
    () => ({ [random.pick(['items', 'contains', 'additionalProperties'])]: child }),
    () => ({ [random.pick(['unevaluatedItems', 'unevaluatedProperties'])]: child }),
    () => ({ prefixItems: [child] }),
    () => ({ items: [child], additionalItems: child }),
    () => ({ uniqueItems: true }),
    () => ({ required: [random.pick(['a', 'tag', 'other'])] }),
  ]
  const inPlace = [
    () => ({ [random.pick(['allOf', 'anyOf', 'oneOf'])]: list() }),
    () => ({ not: inner() }),
    () => Object.fromEntries(['if', 'then', 'else'].map((keyword) => [keyword, inner()])),
    () => ({ [random.pick(['dependencies', 'dependentSchemas'])]: { a: inner(), tag: inner() } }),
  ]
  const pick = () => random.pick(depth > 0 && random.oneIn(2) ? inPlace : steps)()
  return { ...pick(), ...pick() }
}

describe('schemas: the work for a JSON Schema', () => {
  it('is bounded for a tree whose kinds of node share their children', () => {
    const children = { items: { $ref: '#' } }
    const branches: ((tag: string) => object)[] = [
      (tag: string) => ({
        allOf: [{ properties: { [tag]: true }, required: [tag] }, { $ref: '#/$defs/base' }],
      }),
      (tag: string) => ({ properties: { children, [tag]: true }, required: [tag] }),
      (tag: string) => ({ properties: { children, [tag]: true }, additionalProperties: false }),
    ]
    for (const branchOf of branches) {
      const json = {
        $defs: { base: { properties: { children } } },
        oneOf: [...'abcd'].map(branchOf),
      }
      const treeOf = (leaf: object) =>
        metered(
          nested(DEPTH, leaf, (one) => ({ children: [one], a: 1 })),
          json,
        )
      load(json).check(treeOf({ a: 1 }))
      assert.ok(load(json).acceptsPlain(treeOf({ a: 1 })))
      assert.throws(() => load(json).check(treeOf({})), { code: 'invalid_value' })
    }
  })

  for (const [anchor, reference] of [
    [{}, { $ref: '#' }],
    [{ $recursiveAnchor: true }, { $recursiveRef: '#' }],
    [{ $dynamicAnchor: 'node' }, { $dynamicRef: '#node' }],
  ] as const) {
    it(`is bounded for any recursion through ${Object.keys(reference)}`, () => {
      const random = new Choices(`${SEED}`)
      const inObject = (a: unknown) => ({ a, tag: random.below(2) })
      const inArray = (one: unknown) => [one, 1]
      const verdicts = new Set<boolean | undefined>()
      for (let count = shortOrLong(100, 3000); count > 0; count--) {
        const json = { ...anchor, ...branching(random, reference, random.below(3)) }
        const schema = load(json)
        for (const wrap of [inObject, inArray]) {
          const document = nested(DEPTH, random.pick([{}, [], [1, 1], { tag: 2 }, 1]), wrap)
          const isValid = accepts(schema, metered(document, json))
          verdicts.add(isValid)
          assert.equal(schema.acceptsPlain(metered(document, json)), isValid)
        }
      }
      assertCovered(verdicts.size === 2, 'some documents are valid, and some are not')
    })
  }

  it('is bounded for a string that reaches a definition on many paths', () => {
    const refer = (at: number) => ({ $ref: `#/$defs/${at}` })
    const chain = Array.from({ length: DEPTH }, (_, at) => ({
      allOf: [refer(at + 1), refer(at + 1)],
    }))
    const schema = load({ items: refer(0), $defs: { ...[...chain, { pattern: 'a$' }] } })
    for (const start of ['', 'x'.repeat(17_000)]) {
      const step = budgetOf(4, 'a chain')
      const { test } = RegExp.prototype
      RegExp.prototype.test = function (text) {
        if (this.source === 'a$') step()
        return test.call(this, text)
      }
      try {
        assert.throws(() => schema.check([`${start}a`, `${start}b`]), /at #\/1: /)
      } finally {
        RegExp.prototype.test = test
      }
    }
  })

  it('gives a shared subschema the verdicts and the annotations of a copy', () => {
    const random = new Choices(`${SEED}`)
    for (let count = shortOrLong(150, 3000); count > 0; count--) {
      const cases = new JsonCases(random, ['c'])
      const shared = {
        ...cases.schema(true, ['$ref']),
        properties: { a: true },
        prefixItems: [true],
      }
      const closed = { unevaluatedProperties: { type: 'string' }, unevaluatedItems: false }
      const use = () => ({ allOf: ['SHARED'], ...(random.oneIn(2) && closed) })
      const uses = [use(), { not: { not: use() } }, use(), { additionalProperties: use() }]
      const text = JSON.stringify({ [random.pick(['allOf', 'oneOf'])]: uses, $defs: { shared } })
      const [referring, copied] = [{ $ref: '#/$defs/shared' }, shared].map(
        (one) =>
          new JsonSchema(
            text.replaceAll('"SHARED"', () => JSON.stringify(one)),
            [],
          ),
      )
      for (let left = 20; left > 0; left--) {
        const document = cases.document()
        assert.equal(accepts(referring!, document), accepts(copied!, document), text)
      }
    }
  })

  it('remembers nothing about an object that has changed since the last document', () => {
    const base = { $ref: '#/$defs/base' }
    const schema = load({ allOf: [base, base], $defs: { base: { uniqueItems: true } } })
    const document = [0, 1].map((last) => [[last]])
    assert.equal(accepts(schema, document), true)
    document[1]![0]![0] = 0
    assert.equal(accepts(schema, document), false)
  })

  it('remembers nothing for trees, nullable references and shared definitions', () => {
    const [left, right, optional, own, other] = [{}, {}, {}, {}, {}]
    const money = { type: 'number' }
    const root = {
      properties: { left, right, own, price: { anyOf: [optional, { type: 'null' }] } },
      additionalProperties: other,
    }
    const targets = new Map<object, object>([left, right].map((one) => [one, root]))
    for (const one of [optional, own, other]) targets.set(one, money)
    assert.equal(junctionsOf(root, { targets } as unknown as References).size, 0)
  })

  it('is bounded for unique items at every level, and tells long items apart', () => {
    const json = { uniqueItems: true, items: { $ref: '#' } }
    const schema = load(json)
    const deep = nested(150, [...Array(1000).keys()], (one) => [one, 1])
    schema.check(metered(deep, json))
    for (const wrap of [(text: string) => text, (text: string) => ({ [text]: [text] })]) {
      const items = ['a', '\ud800', '\ud801', 'a'].map((end) => wrap('x'.repeat(17_000) + end))
      schema.check(items.slice(1))
      assert.throws(() => schema.check(items), /the items 0 and 3 are equal/)
    }
  })
})

function encoded(json: unknown, value: unknown): Buffer {
  const output = new ByteWriter()
  const schema = parseSchema({ format: 'AVRO', text: JSON.stringify(json), imports: [] })
  schema.encode(output, value, { style: 'native' })
  return output.finish()
}

/** Generates records that contain each other, and that only their last field tells apart. */
function avroTreeOf(random: Choices) {
  const names = ['A', 'B', 'C'].slice(0, 2 + random.below(2))
  const holder = random.pick(['union', 'array', 'map'])
  const defined = new Set<string>()
  const recordOf = (name: string): unknown => {
    if (defined.has(name)) return name
    defined.add(name)
    const union = ['null', ...names.map(recordOf)]
    const next = holder === 'union' ? union : { type: holder, items: union, values: union }
    const tag = { type: 'enum', name: `Tag${name}`, symbols: [name] }
    const fields = Object.entries({ next, tag }).map(([name, type]) => ({ name, type }))
    return { type: 'record', name, fields }
  }
  const json = ['null', ...names.map(recordOf)]
  /** Returns a value in which most branches are bare, and the same one with every branch named. */
  const valuesOf = (depth: number, lastTag?: string): [mixed: unknown, named: unknown] => {
    if (depth === 0) return [null, null]
    const name = random.pick(names)
    const tag = depth === 1 ? (lastTag ?? name) : name
    const sides = valuesOf(random.below(Math.min(depth, 3)))
    const [mixed, named] = valuesOf(depth - 1, lastTag).map((one, at) => {
      const next = holder === 'array' ? [sides[at], one] : { side: sides[at], one }
      return { next: holder === 'union' ? one : next, tag }
    })
    return [random.oneIn(5) ? { [name]: mixed } : mixed, { [name]: named }]
  }
  return { json, valuesOf }
}

describe('schemas: the work for an Avro union', () => {
  it('is bounded for bare records whose last field decides the branch', () => {
    const random = new Choices(`${SEED}`)
    for (let count = shortOrLong(15, 300); count > 0; count--) {
      const { json, valuesOf } = avroTreeOf(random)
      const [mixed, named] = valuesOf(DEPTH)
      const peer = avsc.Type.forSchema(json as avsc.Schema, { wrapUnions: true })
      assert.deepEqual(encoded(json, metered(mixed, json)), peer.toBuffer(named))
      const [invalid] = valuesOf(DEPTH, 'other')
      assert.throws(() => encoded(json, metered(invalid, json)), { code: 'invalid_value' })
    }
  })

  it('is bounded for maps whose key is also the name of their branch', () => {
    const json = nested(24, 'int', (values) => ['null', { type: 'map', values }])
    const mapsOf = (leaf: unknown) =>
      metered(
        nested(40, leaf, (map) => ({ map })),
        json,
      )
    assert.throws(() => encoded(json, mapsOf('text')), { code: 'invalid_value' })
    assert.equal(encoded(json, mapsOf(1)).length, 24 * 7 + 1)
  })

  it('reports the path of an error that an earlier branch has met in another place', () => {
    const recordOf = (name: string, fields: object) => ({
      type: 'record',
      name,
      fields: Object.entries(fields).map(([name, type]) => ({ name, type })),
    })
    const inner = recordOf('Inner', { count: 'int' })
    const union = [
      recordOf('A', { a: inner }),
      recordOf('B', { a: 'Inner' }),
      recordOf('C', { a: 'int' }),
    ]
    const loose = recordOf('Loose', { count: 'string' })
    const json = recordOf('Top', {
      first: [...union, recordOf('D', { a: loose })],
      second: ['A', 'B'],
    })
    const a = { count: 'text' }
    assert.throws(() => encoded(json, { first: { a }, second: { a } }), {
      message: /^second\.a\.count must be/,
    })
  })
})
