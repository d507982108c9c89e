/**
 * Compares our operators with recorded results of Kafka Streams. The cases come from
 * `compared/run.ts`, which runs random topologies against Kafka Streams itself.
 */
import assert from 'node:assert/strict'
import { readKept } from './compared/kept.ts'
import { runOurs } from './compared/our-side.ts'
import { readable } from './compared/topology.ts'

const { kept, differences } = readKept()

describe('operators compared with recorded results of Kafka Streams', () => {
  for (const { name, topology, theirs } of kept) {
    it(name, async () => {
      assert.deepEqual(readable(topology, await runOurs(topology)), theirs)
    })
  }

  for (const { name, topology, ours, theirs } of differences) {
    it(`differs intentionally: ${name}`, async () => {
      assert.deepEqual(readable(topology, await runOurs(topology)), ours)
      assert.notDeepEqual(ours, theirs)
    })
  }
})
