import assert from 'node:assert/strict'
import { Ajv2019 } from 'ajv/dist/2019.js'
import { Ajv2020 } from 'ajv/dist/2020.js'
import { assertCovered, SEED, shortOrLong } from '../../../base/testing/test-run.ts'
import { parseSchema } from '../formats.ts'
import { serialize } from '../history.ts'
import { isPlainJson, type JsonObject, printNative } from '../json-text.ts'
import { Choices, HOSTILE_TEXTS } from '../testing/choices.ts'
import { JsonCases } from '../testing/json-cases.ts'
import { dateOf } from '../times.ts'
import { jsonProblems } from './compatibility.ts'
import { JsonSchema } from './load.ts'

const NATIVE = { style: 'native' } as const

const load = (json: unknown) => new JsonSchema(JSON.stringify(json), [])

/** Returns the verdict of the rules, with which the generated function must agree. */
function accepts(schema: JsonSchema, document: unknown) {
  const isValid = schema.accepts(schema.root as JsonObject, document)
  const what = printNative([schema.root, document])
  assert.equal(schema.acceptsPlain(document), isValid && isPlainJson(document), what)
  return isValid
}

const DRAFTS = ['draft-04', 'draft-06', 'draft-07', 'draft/2019-09', 'draft/2020-12'].map(
  (one) => `https://json-schema.org/${one}/schema`,
)
const NULL = { type: 'null' }
const LIST = { type: 'array' }
/** For each keyword that constrains documents: its value, two documents, and its neighbours. */
const KEYWORDS: Record<
  string,
  [value: unknown, valid: unknown, invalid: unknown, others?: object]
> = {
  $ref: ['#/$defs/a', null, 1, { $defs: { a: NULL } }],
  $dynamicRef: ['#a', null, 1, { $defs: { a: { $dynamicAnchor: 'a', ...NULL } } }],
  additionalItems: [NULL, [1, null], [1, 1], { items: [true] }],
  additionalProperties: [NULL, { a: null }, { a: 1 }],
  allOf: [[NULL], null, 1],
  anyOf: [[NULL], null, 1],
  const: [null, null, 1],
  contains: [NULL, [null], [1]],
  dependencies: [{ a: ['b'] }, { a: 1, b: 1 }, { a: 1 }],
  dependentRequired: [{ a: ['b'] }, { a: 1, b: 1 }, { a: 1 }],
  dependentSchemas: [{ a: false }, {}, { a: 1 }],
  else: [NULL, null, 1, { if: false }],
  enum: [[1], 1, 2],
  exclusiveMaximum: [true, 0, 1, { maximum: 1 }],
  exclusiveMinimum: [1, 2, 1],
  if: [LIST, 1, [], { else: true, ...JSON.parse('{"then":false}') }],
  items: [NULL, [null], [1]],
  maxContains: [1, [1], [1, 1], { contains: true }],
  maximum: [1, 1, 2],
  maxItems: [0, [], [1]],
  maxLength: [0, '', 'a'],
  maxProperties: [0, {}, { a: 1 }],
  minContains: [2, [1, 1], [1], { contains: true }],
  minimum: [1, 1, 0],
  minItems: [1, [1], []],
  minLength: [1, 'a', ''],
  minProperties: [1, { a: 1 }, {}],
  multipleOf: [2, 4, 3],
  not: [NULL, 1, null],
  oneOf: [[NULL, true], 1, null],
  pattern: ['a', 'a', 'b'],
  patternProperties: [{ a: NULL }, { ba: null }, { ba: 1 }],
  prefixItems: [[NULL], [null], [1]],
  properties: [{ a: NULL }, { a: null }, { a: 1 }],
  propertyNames: [{ const: 'a' }, { a: 1 }, { b: 1 }],
  required: [['a'], { a: 1 }, {}],
  type: ['null', null, 1],
  unevaluatedItems: [NULL, [null], [1]],
  unevaluatedProperties: [NULL, { a: null }, { a: 1 }],
  uniqueItems: [true, [1, 2], [1, 1]],
}
/** The keywords that are tested with another one or by their own test, and the annotations. */
const OTHER_KEYWORDS = `then $recursiveRef $recursiveAnchor $dynamicAnchor $anchor $id $schema $defs
  definitions $vocabulary $comment title description default deprecated readOnly writeOnly examples
  format contentEncoding contentMediaType contentSchema`.split(/\s+/)

describe('schemas/json/validate', () => {
  it('enforces every standard keyword that is not an annotation, under every draft', () => {
    const standard = [new Ajv2019(), new Ajv2020()].flatMap(({ schemas }) =>
      Object.values(schemas).flatMap((one) =>
        Object.keys((one!.schema as JsonObject)['properties']!),
      ),
    )
    assert.deepEqual(new Set(standard), new Set([...Object.keys(KEYWORDS), ...OTHER_KEYWORDS]))
    for (const $schema of [undefined, ...DRAFTS]) {
      for (const [keyword, [value, valid, invalid, others]] of Object.entries(KEYWORDS)) {
        const schema = load({ $schema, ...others, [keyword]: value })
        const verdicts = [valid, invalid].map((one) => accepts(schema, one))
        assert.deepEqual(verdicts, [true, false], `${keyword} in ${$schema}`)
      }
    }
  })

  it('ignores the neighbours of a $ref only in a document of a draft that says so', () => {
    for (const outer of DRAFTS) {
      for (const inner of DRAFTS) {
        const text = JSON.stringify({
          $schema: inner,
          $ref: '#/$defs/a',
          $defs: { a: {} },
          ...NULL,
        })
        const main = JSON.stringify({ $schema: outer, $ref: 'inner' })
        const schema = new JsonSchema(main, [{ name: 'inner', text }])
        assert.equal(accepts(schema, 1), inner.includes('draft-0'))
      }
    }
  })

  for (const [anchor, reference] of [
    [{ $recursiveAnchor: true }, { $recursiveRef: '#' }],
    [{ $dynamicAnchor: 'node' }, { $dynamicRef: '#node' }],
  ] as const) {
    const [keyword] = Object.keys(reference)

    it(`follows ${keyword} to the outermost anchor, as if that were spelled out`, () => {
      const random = new Choices(`${SEED}`)
      const verdicts = new Set<boolean>()
      for (let count = shortOrLong(100, 2000); count > 0; count--) {
        const cases = new JsonCases(random, ['c'])
        const [own, added] = [0, 1].map(() => cases.schema(true, ['$ref']))
        const treeOf = (child: object) => ({ allOf: [own], items: child, properties: { a: child } })
        const [isBaseOpen, isExtensionOpen] = [!random.oneIn(4), !random.oneIn(4)]
        // Both paths reach the same reference, each with another target.
        const properties = { base: { $ref: 'base' }, extended: { $ref: 'extended' } }
        const base = {
          $id: 'base',
          $anchor: 'node',
          ...(isBaseOpen && anchor),
          ...treeOf(reference),
        }
        const extended = {
          $id: 'extended',
          ...(isExtensionOpen && anchor),
          allOf: [added, { $ref: 'base' }],
        }
        const dynamic = load({ properties, $defs: { base, extended } })
        const child = { $ref: isBaseOpen && isExtensionOpen ? 'extended' : 'base' }
        const spelled = load({
          properties,
          $defs: {
            base: { $id: 'base', ...treeOf({ $ref: 'base' }) },
            extended: { $id: 'extended', allOf: [added, treeOf(child)] },
          },
        })
        dynamic.checkUsable()
        for (let left = 30; left > 0; left--) {
          const document = { [random.pick(['base', 'extended'])]: cases.document(3) }
          verdicts.add(accepts(spelled, document)!)
          assert.equal(accepts(dynamic, document), accepts(spelled, document))
        }
      }
      assertCovered(verdicts.size === 2, 'some documents are valid, and some are not')
    })

    it(`follows ${keyword} to an anchor in a definition without an $id`, () => {
      const node = { ...anchor, ...LIST, items: reference }
      const schema = load({
        type: 'object',
        properties: { a: { $ref: '#/$defs/node' } },
        $defs: { node },
      })
      assert.deepEqual(
        [{ a: [[[]]] }, { a: [[{}]] }].map((one) => accepts(schema, one)),
        [true, false],
      )
    })

    it(`rejects a ${keyword} that has no target, or leads back to itself`, () => {
      for (const json of [{ items: { [keyword!]: '#gone' } }, { ...anchor, ...reference }])
        assert.throws(() => load(json).checkUsable(), { name: 'InvalidSchemaError' })
    })

    it(`finds that a new ${keyword} rejects old documents`, () => {
      const [open, closed] = [true, reference].map((items) => load({ ...anchor, ...LIST, items }))
      const roles = { reader: 'reader', writer: 'writer', isReaderNew: true, isLenient: false }
      assert.notDeepEqual(jsonProblems(closed!, open!, roles), [])
      assert.deepEqual(jsonProblems(closed!, closed!, roles), [])
    })
  }

  it('rejects a schema whose dynamic scopes multiply', () => {
    const $defs = Object.fromEntries(
      Array.from({ length: 60 }, (_, at) => {
        const level = at >> 1
        const next = [0, 1].map((side) => ({ $ref: `s${2 * level + 2 + side}` }))
        const items = level === 29 ? { $dynamicRef: '#a29' } : { anyOf: next }
        return [at, { $id: `s${at}`, $dynamicAnchor: `a${level}`, items }]
      }),
    )
    assert.throws(() => load({ $ref: 's0', $defs }).checkUsable(), /dynamic scopes/)
  })

  for (const isModern of [false, true]) {
    it(`accepts the documents that ajv accepts in draft ${isModern ? '2020-12' : 7}`, () => {
      const random = new Choices(`${SEED}`)
      const ajv = new (isModern ? Ajv2020 : Ajv2019)({ strict: false, validateSchema: false })
      // Its tracking of evaluated properties throws for some schemas, and no case needs it.
      ajv.opts.unevaluated = false
      // ajv departs from the specification in these, the empty name and those of Object.prototype.
      const without = [
        'unevaluatedItems',
        'unevaluatedProperties',
        ...(isModern ? [] : ['$ref', 'prefixItems']),
      ]
      const names = HOSTILE_TEXTS.filter((one) => one !== '' && !(one in {}))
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

  it('gives the same verdicts on the fast path, which takes only what JSON keeps', () => {
    const random = new Choices(`${SEED}`)
    const odd = [2 ** 60, 1n, Number.NaN, undefined, dateOf(0), new Set(), { toJSON: () => 1 }]
    const spoiled = (one: unknown): unknown => {
      const names = one instanceof Object ? Object.keys(one) : []
      if (names.length === 0) return random.pick(odd)
      const name = random.pick(names)
      const part = spoiled((one as JsonObject)[name])
      return Array.isArray(one)
        ? one.with(Number(name), part)
        : { ...(one as object), [name]: part }
    }
    const wide = Object.fromEntries(Array.from({ length: 30 }, (_, at) => [`p${at}`, LIST]))
    for (let count = shortOrLong(150, 3000); count > 0; count--) {
      const cases = new JsonCases(random, HOSTILE_TEXTS)
      const json = cases.schema(random.oneIn(2), []) as JsonObject
      const properties = { ...wide, ...(json['properties'] as object) }
      const schema = load(random.oneIn(3) ? { ...json, properties } : json)
      for (const document of Array.from({ length: 30 }, () => cases.document())) {
        accepts(schema, document)
        assert.equal(schema.acceptsPlain(spoiled(document)), false)
      }
    }
  })

  it('requires a property whose name is empty', () => {
    for (const json of [{ required: [''] }, { dependencies: { a: [''] } }]) {
      const verdicts = [{ a: 1 }, { a: 1, '': 1 }].map((one) => accepts(load(json), one))
      assert.deepEqual(verdicts, [false, true])
    }
  })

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

  it('validates under --disallow-code-generation-from-strings', () => {
    const schema = parseSchema({ format: 'JSON', text: '{"required":["a"]}', imports: [] })
    const writer = { id: 1, schema }
    const allowed = Function
    globalThis.Function = new Proxy(allowed, {
      construct() {
        throw new EvalError('Code generation from strings disallowed for this context')
      },
    })
    try {
      assert.equal(serialize(writer, { a: 1 }, NATIVE).toString(), '\0\0\0\0\x01{"a":1}')
      assert.throws(() => serialize(writer, {}, NATIVE), /the required property "a" is missing/)
    } finally {
      globalThis.Function = allowed
    }
  })
})
