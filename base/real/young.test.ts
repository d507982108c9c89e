import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'

/** Streams 1 GB through buffers, of which 8 MB are in use at a time, as replication does. */
const PROGRAM = `
  import { trackAllocation } from '${new URL('young.ts', import.meta.url).href}'
  const inFlight = []
  for (let megabytes = 0; megabytes < 1024; megabytes++) {
    inFlight[megabytes % 8] = Buffer.allocUnsafeSlow(2 ** 20)
    trackAllocation(2 ** 20)
    await new Promise(setImmediate)
  }
`

describe('young buffers', () => {
  it('are freed by minor collections, also if several megabytes are in flight', async () => {
    const flags = ['--trace-gc', '--input-type=module', '--eval', PROGRAM]
    const { stdout } = await promisify(execFile)(process.execPath, flags)
    const count = (kind: string) => stdout.split(`ms: ${kind}`).length - 1
    assert.ok(count('Scavenge') > 20, stdout)
    assert.ok(count('Mark-Compact') <= 3, stdout)
  })
})
