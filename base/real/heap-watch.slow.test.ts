import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'

/** The limit is 100 MB. The program's own collections stand in for those that V8 would start. */
const PROGRAM = `
  import { setTimeout } from 'node:timers/promises'
  import { watchHeap } from '${new URL('./heap-watch.ts', import.meta.url)}'
  const isFull = watchHeap(100e6)
  const fill = () => Array.from({ length: 90 }, () => new Array(125_000).fill(0.5))
  async function report() {
    console.log(isFull())
    gc()
    await setTimeout(50) // V8 reports the collection in a later task.
    console.log(isFull())
  }
  globalThis.kept = fill()
  gc()
  globalThis.kept = undefined
  await report()
  globalThis.kept = fill()
  gc()
  await report()
  globalThis.kept = undefined
  await report()
`

describe('base/real/heap-watch', () => {
  it('calls the heap full for live objects, but not for garbage', async () => {
    const flags = ['--expose-gc', '--input-type=module', '-e', PROGRAM]
    const { stdout, stderr } = await promisify(execFile)(process.execPath, flags)
    const results = stdout.trim().split('\n').join(' ')
    assert.deepEqual([results, stderr], ['false false false true true false', ''])
  })
})
