/**
 * Other projects' serializers against every node of a real cluster, and while each node is killed.
 *
 * A driver takes a URL and a JSON list of steps, and prints a JSON list of results. A step with `n`
 * registers its schema and serializes `{ n }`, which gives `{ hex, header }`. A step with `hex`
 * deserializes that with a new client, which has no cached schema, and gives `n`. A step with
 * `descriptor` registers that Protobuf file and serializes an empty `message` of it.
 */
import assert from 'node:assert/strict'
import { whenReady } from '../../../libraries/client/topics/codec.ts'
import { parseSchema } from '../../../libraries/schemas/formats.ts'
import { HEADER_NAMES } from '../../../libraries/schemas/framing.ts'
import { avro, jsonSchema, protobuf, schemaRegistry } from '../../../libraries/schemas/schemas.ts'
import { smallSamples } from '../../../libraries/schemas/testing/nested-messages.ts'
import { type RegistryGroup, startRegistryGroup } from '../../rig/registry-group.ts'
import { driverOrSkip, type Language, outputOf } from './drivers.ts'

const CLIENTS: readonly (readonly [title: string, Language, ...words: string[]])[] = [
  ["Confluent's JavaScript serializers", 'js', 'confluent'],
  ["Confluent's JavaScript serializers with GUIDs in headers", 'js', 'confluent-headers'],
  ['the KafkaJS registry client', 'js', 'kafkajs'],
  ["Confluent's Python serializers", 'python'],
  ['franz-go', 'go'],
]
const NUMBERINGS = [
  ['python', 'counted'],
  ['js', 'skipped', 'confluent'],
  ['go', 'counted'],
] as const
const CODECS = { AVRO: avro, JSON: jsonSchema, PROTOBUF: protobuf }

interface Step {
  readonly format: keyof typeof CODECS
  readonly topic: string
  readonly n: number
  readonly schema?: string
  readonly hex?: string
  readonly header?: string | undefined
}

/** The topic is part of the Avro and JSON schemas, so that each of them needs a new ID. */
function stepsFor(topic: string, n: number): Step[] {
  const fields = [{ name: 'n', type: 'int' }]
  const properties = { n: { type: 'integer' } }
  const schemas = {
    AVRO: JSON.stringify({ type: 'record', name: 'Order', namespace: 'shop', doc: topic, fields }),
    JSON: JSON.stringify({ title: topic, type: 'object', properties }),
    PROTOBUF: 'syntax = "proto3"; package shop; message Order { int32 n = 1; }',
  }
  return Object.entries(schemas).map(([format, schema]) => {
    return { format: format as Step['format'], topic: `${topic}-${format}`, n, schema }
  })
}

/** Reads a value with `odradek/schemas`, and returns the step for reading what that writes. */
async function throughOurCodec(url: string, step: Step): Promise<Step> {
  const { format, topic, n, hex, header } = step
  const options = { subject: `${topic}-value`, version: 1 }
  const codec = await CODECS[format]<{ n: number }>(schemaRegistry({ url }), options)
  const headers = header ? [{ key: HEADER_NAMES.value, value: Buffer.from(header, 'hex') }] : []
  const decode = () => codec.decodeWithHeaders!(Buffer.from(hex!, 'hex'), headers)
  assert.deepEqual((await whenReady(decode, () => true, assert.fail))?.value, { n })
  return { format, topic, n: n + 1, hex: Buffer.from(codec.encode({ n: n + 1 })).toString('hex') }
}

describe('tools/compat/registry: serializers', function () {
  this.timeout(900_000)
  let cluster: RegistryGroup
  before(async () => {
    cluster = await startRegistryGroup({ peer: 'odradek', count: 3 })
  })
  after(() => cluster?.group.remove())

  for (const [language, mapEntries, ...words] of NUMBERINGS) {
    it(`reads the nested messages of the ${language} client as ${mapEntries}`, async function () {
      const command = [...(await driverOrSkip(this, language)), ...words]
      const url = cluster.urls[0]!
      const files = await smallSamples(6)
      const steps = files.flatMap(({ text, messages }, at) => {
        const descriptor = parseSchema({ format: 'PROTOBUF', text, imports: [] }).serialize()
        const file = {
          format: 'PROTOBUF',
          topic: `nested-${language}-${at}`,
          normalize: at % 2 > 0,
        }
        const schema = language === 'go' ? { schema: text } : { descriptor }
        return messages.map(({ name, ...indexes }) => {
          return { ...file, ...schema, message: name, indexes: indexes[mapEntries] }
        })
      })
      const registry = schemaRegistry({ url })
      let ambiguous = 0
      for (const topic of new Set(steps.map((step) => step.topic))) {
        const some = steps.filter((step) => step.topic === topic)
        const results = JSON.parse(await outputOf([...command, url, JSON.stringify(some)]))
        for (const [at, { message }] of some.entries()) {
          const bytes = Buffer.from(results[at].hex, 'hex')
          const options = { subject: `${topic}-value`, version: 1, message }
          const codec = await protobuf(registry, { ...options, mapEntries })
          // A codec rejects every message but its own.
          codec.decode(bytes)
          assert.deepEqual(codec.encode({}), bytes)
          await protobuf(registry, options)
            .then((undecided) => undecided.decode(bytes))
            .catch((error: Error) => {
              assert.match(error.message, /ambiguous/)
              ambiguous++
            })
        }
      }
      assert.ok(ambiguous > 0 && ambiguous < steps.length)
    })
  }

  for (const [index, [title, language, ...words]] of CLIENTS.entries()) {
    it(`serves ${title}`, async function () {
      const command = [...(await driverOrSkip(this, language)), ...words]
      const drive = async (url: string, steps: readonly Step[]) =>
        JSON.parse(await outputOf([...command, url, JSON.stringify(steps)]))
      const { group, urls } = cluster
      const written: Step[] = []
      const write = async (url: string) => {
        const steps = stepsFor(`client${index}-${written.length}`, written.length + 1)
        for (const [at, result] of (await drive(url, steps)).entries()) {
          const step: Step = { ...steps[at], ...result }
          assert.equal(step.header !== undefined, words[0] === 'confluent-headers')
          written.push(step)
          // The KafkaJS client omits the message indexes of Confluent's format for Protobuf.
          if (words[0] === 'kafkajs' && step.format === 'PROTOBUF') continue
          written.push(await throughOurCodec(url, step))
        }
      }
      const readAll = async (url: string) =>
        assert.deepEqual(
          await drive(url, written),
          written.map(({ n }) => n),
        )
      await write(urls[0]!)
      // One of these nodes leads the registry.
      for (const [at, node] of group.nodes.entries()) {
        await node.kill()
        try {
          await write(urls[(at + 1) % 3]!)
          await readAll(urls[(at + 2) % 3]!)
        } finally {
          await node.start()
        }
        await readAll(urls[at]!)
      }
    })
  }
})
