import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { ByteWriter } from '../bytes.ts'
import { parseSchema } from '../formats.ts'
import { MAP_ENTRIES } from '../schema.ts'
import { nestedMessages } from '../testing/nested-messages.ts'

const parse = (text: string) => parseSchema({ format: 'PROTOBUF', text, imports: [] })

/** A payload in which field 1 is 7. */
function payloadOf(indexes: readonly number[]): Buffer {
  const numbers = `${indexes}` === '0' ? [0] : [indexes.length, ...indexes]
  return Buffer.of(...numbers.map((number) => 2 * number), 8, 7)
}

/** The forms in which a registry may store a schema. */
const storedForms = (text: string) =>
  [text, parse(text).print(false), parse(text).print(true), parse(text).serialize()].map(parse)

describe('libraries/schemas/protobuf/message-indexes', () => {
  it('reads the message that the writer meant, or reports that two are possible', async () => {
    const check = fc.property(nestedMessages, ({ text, messages }) => {
      for (const schema of storedForms(text)) {
        for (const message of messages) {
          for (const [at, mapEntries] of MAP_ENTRIES.entries()) {
            const indexes = message[mapEntries]
            const read = (options: object) => {
              const value = schema.decode(payloadOf(indexes), schema, { style: 'json', ...options })
              assert.equal(String((value as Record<string, unknown>)[message.field]), '7')
            }
            read({ mapEntries })
            const rival = messages.find((one) => `${one[MAP_ENTRIES[1 - at]!]}` === `${indexes}`)
            if (rival === undefined || rival === message) read({})
            else assert.throws(() => read({}), /ambiguous/)
          }
        }
      }
    })
    await fc.assert(check, { numRuns: 100 })
  })

  it('writes either numbering, and by default nothing that is ambiguous', async () => {
    const check = fc.property(nestedMessages, ({ text, messages }) => {
      const schema = parse(text)
      for (const message of messages) {
        const options = { style: 'native', message: message.name } as const
        const write = (more: object) => {
          const output = new ByteWriter()
          schema.encode(output, { [message.field]: 7 }, { ...options, ...more })
          return output.finish()
        }
        for (const mapEntries of MAP_ENTRIES) {
          assert.deepEqual(write({ mapEntries }), payloadOf(message[mapEntries]))
        }
        if (messages.some((one) => one !== message && `${one.counted}` === `${message.skipped}`)) {
          assert.throws(() => schema.checkUsable(options), /ambiguous/)
          assert.throws(() => write({}), /ambiguous/)
        } else assert.deepEqual(write({}), payloadOf(message.skipped))
      }
    })
    await fc.assert(check, { numRuns: 100 })
  })

  it("does not take Python's first nested message for the second, in either map syntax", () => {
    const entry = 'option map_entry = true; optional bool key = 1; optional bool value = 2;'
    for (const map of ['map<bool, bool> m = 1;', `repeated E m = 1; message E { ${entry} }`]) {
      const schema = parse(`message O { ${map} message A {} message B {} }`)
      const read = () => schema.decode(Buffer.of(4, 0, 2), schema, { style: 'json' })
      assert.throws(read, /ambiguous.*O\.A.*O\.B/)
    }
  })

  it('keeps the positions of groups when it normalizes', () => {
    const [a, b] = ['optional group A = 2 { optional int32 a = 1; }', 'optional group B = 1 {}']
    const schema = parse(parse(`message O { ${a} ${b} }`).print(true))
    assert.deepEqual(
      schema.decode(payloadOf([0, 0]), schema, { style: 'native', message: 'O.A' }),
      { a: 7 },
    )
  })
})
