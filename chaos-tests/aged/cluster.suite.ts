/** Asserts the counted work of each operation. */
import assert from 'node:assert/strict'
import { skip } from '../../base/testing/skip.ts'
import { PREVIOUS_RELEASE } from '../../tools/rig/releases.ts'
import { prepareRelease, Unavailable } from '../../tools/rig/toolchains.ts'
import { type AgedCluster, generateCluster, LIMIT_MS } from './cluster/generator.ts'
import { countLines, measure } from './cluster/measure.ts'
import { OPERATIONS, restart, settle } from './cluster/operations.ts'
import { PROBED_NODES, usageOf } from './cluster/usage.ts'

const DAMAGE = /"event":"log\.(corrupt_|indexes_rebuilt|epochs_rebuilt|offline|uncleanable)/

for (const [size, scale] of [
  ['a tenth', 0.1],
  ['the whole', 1],
] as const) {
  describe(`a cluster with ${size} of a year of data`, function () {
    this.timeout(LIMIT_MS)
    let cluster: AgedCluster
    let previous: string

    before(async function () {
      if (process.platform !== 'linux') skip(this, 'the counters come from /proc')
      previous = await prepareRelease(PREVIOUS_RELEASE.commit).catch((error) => {
        return error instanceof Unavailable ? skip(this, error.message) : Promise.reject(error)
      })
      cluster = await generateCluster(scale, previous)
      await cluster.group.start()
      await settle(cluster)
    })

    after(() => cluster?.remove())

    it('is upgraded node by node, and rolled back, without a rebuild of its indexes', async () => {
      const { program } = PROBED_NODES
      const run = async () => {
        for (const [id, build] of [
          [3, program],
          [2, program],
          [2, previous],
          [1, program],
          [2, program],
        ] as const) {
          cluster.group.nodes[id - 1]!.options.program = build
          await restart(cluster, id, 'stop')
        }
      }
      await measure(cluster, { name: 'upgrade', run })
      assert.equal(countLines(cluster, DAMAGE), 0)
    })

    for (const operation of OPERATIONS) {
      it(`does bounded work for: ${operation.name}`, async () => {
        await settle(cluster) // A forced collection can outlast a session.
        const figures = await measure(cluster, operation)
        const { heapBytes } = await usageOf(cluster.group.nodes[0]!, 'collect')
        const { lookups, 'sent MB': sentMb, 'read MB': readMb = 0 } = figures
        const shown = JSON.stringify({ ...figures, heapBytes })
        assert.ok(heapBytes < 60e6 + 110e6 * scale, shown)
        assert.ok(figures['descriptors']! < 2500, shown)
        assert.equal(figures['lost leaderships'], 0, shown)
        assert.equal(figures['producer states'] ?? 0, 0, shown)
        if (lookups !== undefined) assert.ok(readMb < lookups / 2, shown)
        // The scrubber reads too, and an upload is read back.
        if (sentMb !== undefined)
          assert.ok(figures['MB/s']! > 0 && readMb < 3 * sentMb + 300, shown)
        assert.equal(countLines(cluster, DAMAGE), 0)
      })
    }

    it('stops cleanly while it still deletes files', async () => {
      const stops = () => countLines(cluster, /"event":"node\.stopped"/)
      const before = stops()
      await cluster.group.nodes[0]!.stop()
      assert.equal(stops(), before + 1)
    })
  })
}
