import assert from 'node:assert/strict'
import { SEED } from '../../base/testing/test-run.ts'
import { ByteReader, ByteWriter } from './bytes.ts'
import { objectReader, objectWriter } from './objects.ts'
import { InvalidValueError } from './schema.ts'
import { Choices, HOSTILE_NAMES, HOSTILE_TEXTS } from './testing/choices.ts'

/** The parsers allow fewer names than these, but the generated code must not depend on that. */
function nameLists(): string[][] {
  const random = new Choices(SEED)
  const pieces = [...HOSTILE_NAMES, ...HOSTILE_TEXTS, '\ud800', '</script>', '<!--', '\\u0022']
  const name = () => random.pick(pieces) + (random.oneIn(3) ? random.pick(pieces) : '')
  const lists = Array.from({ length: 300 }, () => [...new Set(random.some(6, name))])
  return [...pieces.map((one) => [one]), ...lists]
}

describe('schemas/objects', () => {
  it('builds an object with any names', () => {
    const random = new Choices(SEED)
    for (const names of nameLists()) {
      const entries = names.map((name) => [name, random.oneIn(4) ? undefined : { name }] as const)
      const parts = entries.map(([name, value]) => {
        return { name, isOptional: value === undefined || random.oneIn(4), read: () => value }
      })
      assert.deepEqual(
        objectReader(parts)(new ByteReader(Buffer.alloc(0)), 0),
        Object.fromEntries(entries.filter(([, value]) => value !== undefined)),
      )
    }
  })

  it('reads the properties with any names, and names the one that is invalid', () => {
    for (const names of nameLists()) {
      const seen: unknown[] = []
      const write = (_: ByteWriter, value: unknown) => {
        if (value === undefined) throw new InvalidValueError('is missing')
        seen.push(value)
      }
      const writeAll = objectWriter(names.map((name) => ({ name, get: undefined, write })))
      const objectOf = (all: string[]) => Object.fromEntries(all.map((name) => [name, name]))
      writeAll(new ByteWriter(), objectOf(names), 0)
      assert.deepEqual(seen, names)
      for (const name of names) {
        const others = objectOf(names.filter((one) => one !== name))
        assert.throws(() => writeAll(new ByteWriter(), others, 0), {
          message: `${name} is missing`,
        })
      }
    }
  })
})
