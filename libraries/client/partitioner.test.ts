import assert from 'node:assert/strict'
import * as zlib from 'node:zlib'
import * as fc from 'fast-check'
import kafkajs, { type PartitionerArgs } from 'kafkajs'
import { PARTITIONERS, type PartitionerName } from './partitioner.ts'

const ofKafkaJs =
  (create: () => (given: PartitionerArgs) => number) => (key: Buffer, length: number) => {
    const partitionMetadata = Array.from({ length }, (_, partitionId) => ({
      partitionId,
      leader: 1,
    }))
    return create()({ topic: 't', partitionMetadata, message: { key, value: null } } as never)
  }
/** A gzip stream ends with the CRC-32 and the length of its contents. */
const crc32 = (key: Buffer) => zlib.gzipSync(key).subarray(-8).readUInt32LE()

describe('libraries/client/partitioner', () => {
  for (const [name, expected] of Object.entries({
    java: ofKafkaJs(kafkajs.Partitioners.DefaultPartitioner),
    'kafkajs-legacy': ofKafkaJs(kafkajs.Partitioners.LegacyPartitioner),
    librdkafka: (key: Buffer, count: number) => (key.length === 0 ? undefined : crc32(key) % count),
  })) {
    it(`places keys like ${name}`, async () => {
      const keys = fc.uint8Array({ maxLength: 40, size: 'max' }).map((bytes) => Buffer.from(bytes))
      const agrees = fc.property(keys, fc.integer({ min: 1, max: 100 }), (key, count) => {
        assert.equal(PARTITIONERS[name as PartitionerName](key, count), expected(key, count))
      })
      await fc.assert(agrees, { numRuns: 1000 })
    })
  }
})
