import assert from 'node:assert/strict'
import { Ajv } from 'ajv'
import { Ajv2020 } from 'ajv/dist/2020.js'
import { assertCovered, SEED, shortOrLong } from '../../../base/testing/test-run.ts'
import { parseSchema } from '../formats.ts'
import { serialize } from '../history.ts'
import type { JsonObject } from '../json-text.ts'
import { Choices, HOSTILE_TEXTS } from '../testing/choices.ts'
import { JsonCases } from '../testing/json-cases.ts'
import { dateOf } from '../times.ts'
import { JsonSchema } from './load.ts'

const NATIVE = { style: 'native' } as const

const load = (json: unknown) => new JsonSchema(JSON.stringify(json), [])
const accepts = (schema: JsonSchema, document: unknown) =>
  schema.accepts(schema.root as JsonObject, document)

describe('schemas/json/validate', () => {
  for (const isModern of [false, true]) {
    it(`accepts the documents that ajv accepts in draft ${isModern ? '2020-12' : 7}`, () => {
      const random = new Choices(`${SEED}`)
      const ajv = new (isModern ? Ajv2020 : Ajv)({ strict: false, validateSchema: false })
      // ajv departs from the specification in these, and in the names that Object.prototype has.
      const without = isModern ? ['unevaluatedItems', 'unevaluatedProperties'] : ['$ref']
      const names = HOSTILE_TEXTS.filter((one) => !(one in {}))
      const verdicts = new Set<boolean>()
      for (let count = shortOrLong(150, 3000); count > 0; count--) {
        const cases = new JsonCases(random, names)
        const json = cases.schema(isModern, [...without, 'contains'])
        const [schema, validate] = [load(json), ajv.compile(json)]
        for (const document of Array.from({ length: 30 }, () => cases.document())) {
          verdicts.add(validate(document))
          assert.equal(
            accepts(schema, document),
            validate(document),
            JSON.stringify([json, document]),
          )
        }
      }
      assertCovered(verdicts.size === 2, 'some documents are valid, and some are not')
    })
  }

  it('tracks what the passing subschemas have evaluated, and counts what an array contains', () => {
    const a = { properties: { a: { type: 'null' } } }
    const closed = { unevaluatedProperties: false, unevaluatedItems: false }
    const contains = { type: 'null' }
    const cases: [schema: object, valid: unknown, invalid: unknown][] = [
      [{ anyOf: [a, true], ...closed }, { a: null }, { a: 1 }],
      [{ if: a, ...closed }, { a: null }, { a: 1 }],
      [{ not: { not: a }, ...closed }, {}, { a: null }],
      [{ $ref: '#/$defs/a', $defs: { a }, ...closed }, { a: null }, { b: null }],
      [{ allOf: [a, closed] }, {}, { a: null }],
      [
        { dependentSchemas: { a }, patternProperties: { b: true }, ...closed },
        { a: null, b: 1 },
        { c: 1 },
      ],
      [{ allOf: [{ prefixItems: [true] }], contains, ...closed }, [1, null], [1, null, 2]],
      [{ contains }, [1, null], []],
      [{ contains, minContains: 2 }, [null, null], [null, 1]],
      [{ contains, minContains: 0, maxContains: 1 }, [], [null, null]],
      [{ multipleOf: 0.1 }, 0.3, 0.35],
    ]
    for (const [json, ...documents] of cases) {
      const verdicts = documents.map((one) => accepts(load(json), one))
      assert.deepEqual(verdicts, [true, false], JSON.stringify(json))
    }
  })

  it('reads each node of a recursive union a few times, in any order of its properties', () => {
    const children = { items: { $ref: '#' } }
    for (const tagOf of [(kind: unknown) => kind, (kind: unknown) => ({ kind })]) {
      const branchOf = (kind: number) => ({ properties: { tag: { const: tagOf(kind) }, children } })
      const schema = load({ oneOf: [0, 1, 2, 3].map(branchOf) })
      let reads = 0
      const counting = (node: object) =>
        new Proxy(node, {
          get(target, name) {
            reads++
            return Reflect.get(target, name)
          },
        })
      for (const leaf of [0, 9]) {
        let tree = counting({ tag: tagOf(leaf) })
        for (let depth = 0; depth < 8; depth++) tree = counting({ children: [tree], tag: tagOf(3) })
        assert.equal(accepts(schema, tree), leaf === 0)
      }
      assert.ok(reads < 1000, `${reads} reads`)
    }
  })

  it('locates a problem under any name', () => {
    for (const name of HOSTILE_TEXTS) {
      const schema = load({ properties: { [name]: { items: { type: 'null' } } }, required: [name] })
      schema.check({ [name]: [null] })
      assert.throws(() => schema.check({}), /at #: /)
      assert.throws(
        () => schema.check({ [name]: [null, 1] }),
        ({ message }: Error) => {
          const step = decodeURIComponent(/at #\/([^/]*)\/1: /.exec(message)![1]!)
          return step.replaceAll('~1', '/').replaceAll('~0', '~') === name
        },
      )
    }
  })

  it('validates the JSON that it writes, also where that differs from the value', () => {
    const text = '{"properties":{"a":{"type":"object"}},"required":["a"]}'
    const writer = { id: 1, schema: parseSchema({ format: 'JSON', text, imports: [] }) }
    const hidden = (name: string, value: unknown) => Object.defineProperty({}, name, { value })
    const values = [
      { a: undefined },
      { a: () => {} },
      { a: dateOf(0) },
      { a: hidden('toJSON', () => 1) },
      hidden('a', {}),
      Object.create({ a: {} }),
    ]
    for (const value of values) {
      assert.throws(() => serialize(writer, value, NATIVE), { code: 'invalid_value' })
    }
    const nested = { toJSON: () => ({ size: serialize(writer, { a: {} }, NATIVE).length }) }
    assert.equal(
      serialize(writer, { a: nested }, NATIVE).toString(),
      '\0\0\0\0\x01{"a":{"size":13}}',
    )
  })
})
