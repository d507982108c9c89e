/** Compares our verdicts and canonical texts with those of Apache Avro, on generated pairs. */
import assert from 'node:assert/strict'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED } from '../../../base/testing/test-run.ts'
import { parseSchema } from '../../../libraries/schemas/formats.ts'
import { InvalidSchemaError } from '../../../libraries/schemas/schema.ts'
import { temporaryDirectory } from '../../rig/processes.ts'
import { driverOrSkip, outputOf } from './drivers.ts'

const PAIRS = 10_000
const PRIMITIVES = ['null', 'int', 'long', 'float', 'double', 'string', 'bytes', 'boolean']
const LEAVES = ['primitive', 'primitive', 'enum', 'reference']
const KINDS = [...LEAVES, 'fixed', 'array', 'map', 'union', 'union', 'record']
const DEFAULTS: Readonly<Record<string, unknown>> = { int: 1, null: null, array: [] }
const MUTATION_PERCENT = 6

/** The variants of one seed make the same choice at each path, apart from a few mutations. */
function generate(seed: number, variant: string): string {
  const mutations = new SimRandom(`${SEED} ${seed} ${variant}`)
  const names: string[] = []
  const typeAt = (path: string, depth: number, isInUnion = false): unknown => {
    const shared = new SimRandom(`${SEED} ${seed} at ${path}`)
    const pick = <T>(choices: readonly T[]): T => {
      const usual = shared.pick(choices)
      return mutations.below(100) < MUTATION_PERCENT ? mutations.pick(choices) : usual
    }
    const oneIn = (length: number) => pick(Array.from({ length }, (_, at) => at === 0))
    const some = <T>(all: readonly T[]) => all.slice(0, pick([1, 2, 3]))
    const named = (type: string) => {
      const isRenamed = oneIn(6)
      const [name, namespace] = [`N${path}${isRenamed ? 'x' : ''}`, oneIn(4) ? 'b' : 'a']
      names.push(`${namespace}.${name}`)
      return { type, name, namespace, ...(oneIn(3) && isRenamed && { aliases: [`a.N${path}`] }) }
    }
    const fieldOf = (at: number) => {
      const type = typeAt(`${path}f${at}`, depth + 1)
      const [isRenamed, hasAlias, hasDefault] = [oneIn(7), oneIn(2), oneIn(2)]
      const kind = (type as { type?: string }).type ?? String(type)
      return {
        name: `${isRenamed ? 'g' : 'f'}${at}`,
        type,
        aliases: isRenamed && hasAlias ? [`f${at}`] : undefined,
        default: hasDefault ? DEFAULTS[kind] : undefined,
      }
    }
    const kind = depth === 0 ? 'record' : pick(depth > 2 ? LEAVES : KINDS)
    switch (kind) {
      case 'primitive':
        return pick(PRIMITIVES)
      case 'reference':
        return pick(names)
      case 'enum':
        return { ...named(kind), symbols: some(['A', 'B', 'C']), ...(oneIn(3) && { default: 'A' }) }
      case 'fixed':
        return { ...named(kind), size: pick([1, 2]) }
      case 'array':
        return { type: kind, items: typeAt(`${path}i`, depth + 1) }
      case 'map':
        return { type: kind, values: typeAt(`${path}v`, depth + 1) }
      case 'union':
        if (isInUnion) return 'int'
        return some([0, 1, 2]).map((at) => typeAt(`${path}u${at}`, depth + 1, true))
      default:
        return { ...named(kind), fields: some([0, 1, 2]).map(fieldOf) }
    }
  }
  return JSON.stringify(typeAt('', 0))
}

function verdictOf(pair: readonly string[]): string {
  try {
    const [reader, writer] = pair.map((text) => parseSchema({ format: 'AVRO', text, imports: [] }))
    const sides = { reader: 'the reader', writer: 'the writer', isReaderNew: true }
    const isCompatible = reader!.problemsReading(writer!, sides).length === 0
    return `${isCompatible ? 'compatible' : 'incompatible'} ${reader!.print(false)}`
  } catch (error) {
    if (error instanceof InvalidSchemaError) return 'invalid'
    throw error
  }
}

describe('tools/compat/registry: Apache Avro', () => {
  it(`gives the same verdict on ${PAIRS} generated pairs`, async function () {
    const command = await driverOrSkip(this, 'java')
    const pairs = Array.from({ length: PAIRS }, (_, seed) => {
      return [generate(seed, 'reader'), generate(seed, 'writer')]
    })
    const directory = temporaryDirectory('avro')
    try {
      const file = join(directory, 'pairs.tsv')
      writeFileSync(file, pairs.map((pair) => pair.join('\t')).join('\n'))
      const theirs = (await outputOf([...command, file])).split('\n')
      for (const [at, pair] of pairs.entries()) {
        assert.equal(verdictOf(pair), theirs[at], `seed ${at}:\n${pair.join('\n')}\n${theirs[at]}`)
      }
      for (const verdict of ['compatible', 'incompatible', 'invalid']) {
        assert.ok(theirs.filter((one) => one.startsWith(verdict)).length > PAIRS / 50, verdict)
      }
    } finally {
      rmSync(directory, { recursive: true })
    }
  }).timeout(600_000)
})
