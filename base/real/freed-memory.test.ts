import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { skip } from '../testing/skip.ts'

const PAGES = 65_536
/** Runs in a separate process, because other tests have changed this one's malloc thresholds. */
const PROGRAM = `
  import { keepFreedMemory } from '${new URL('freed-memory.ts', import.meta.url).href}'
  import { trackAllocation } from '${new URL('young.ts', import.meta.url).href}'
  const SIZE_BYTES = 64 * 4096
  const use = (pages) => {
    for (let used = 0; used < pages; used += 64) {
      Buffer.allocUnsafeSlow(SIZE_BYTES).fill(1)
      trackAllocation(SIZE_BYTES)
    }
  }
  keepFreedMemory()
  use(${PAGES / 4})
  const before = process.resourceUsage().minorPageFault
  use(${PAGES})
  console.log(process.resourceUsage().minorPageFault - before)
`

describe('freed memory', () => {
  it('is reused without a page fault', async function () {
    const { header } = process.report.getReport() as { header: { glibcVersionRuntime?: string } }
    if (header.glibcVersionRuntime === undefined) skip(this, 'memory is not that of glibc here')
    const flags = ['--input-type=module', '--eval', PROGRAM]
    const { stdout } = await promisify(execFile)(process.execPath, flags)
    assert.ok(Number(stdout) < PAGES / 4, `${stdout.trim()} faults for ${PAGES} pages`)
  })
})
