import assert from 'node:assert/strict'
import { SILENT } from '../../base/logger.ts'
import { SimWorld } from '../../base/sim/world.ts'
import { type ExporterDeps, OtlpExporter } from './exporter.ts'

const PUSH = Buffer.alloc(1_048_576)

/** Returns an exporter on a simulated clock, and the totals that its warnings have reported. */
function exporterWith(fetch: ExporterDeps['fetch']) {
  const world = new SimWorld(1)
  const { clock } = world.host('n1').boot()
  const reported: unknown[] = []
  const warn = (_message: string, fields?: Record<string, unknown>) => {
    reported.push(fields?.['droppedTotal'])
  }
  const logger = { ...SILENT, warn }
  return { world, reported, exporter: new OtlpExporter({ clock, logger, fetch }, 'http://otel') }
}

describe('node/client-metrics/exporter', () => {
  it('counts every push that a failing or absent collector loses', async () => {
    const statuses = [200, 503, undefined]
    const { world, exporter, reported } = exporterWith(async () => {
      const status = statuses.shift()
      if (status === undefined) throw new TypeError('fetch failed')
      return new Response(null, { status })
    })
    for (let i = 0; i < 3; i++) exporter.add(PUSH)
    await world.runFor(1000)
    assert.deepEqual(exporter.counts, { exported: 1, failed: 2, overflowed: 0 })
    assert.deepEqual(reported, [1])
  })

  it('counts a push as failed if the collector rejects points within status 200', async () => {
    // A partial success with two rejected points, one with only a warning, and plain text.
    const bodies = ['0a06080212026e6f', '0a0412026e6f', '4f4b']
    const { world, exporter } = exporterWith(async () => {
      return new Response(Buffer.from(bodies.shift()!, 'hex'))
    })
    for (let i = 0; i < 3; i++) exporter.add(PUSH)
    await world.runFor(1000)
    assert.deepEqual(exporter.counts, { exported: 2, failed: 1, overflowed: 0 })
  })

  it('limits the bytes that wait for a collector that hangs, and recovers', async () => {
    let isHanging = true
    const { world, exporter } = exporterWith(async (_url, options) => {
      if (!isHanging) return new Response()
      return await new Promise((_resolve, reject) => {
        options!.signal!.addEventListener('abort', reject)
      })
    })
    for (let i = 0; i < 20; i++) exporter.add(PUSH)
    assert.deepEqual(exporter.counts, { exported: 0, failed: 0, overflowed: 4 })
    isHanging = false
    await world.runFor(11_000)
    assert.deepEqual(exporter.counts, { exported: 8, failed: 8, overflowed: 4 })
  })
})
