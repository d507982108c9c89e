import assert from 'node:assert/strict'
import { mkdtempDisposableSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { ifOutdated } from './up-to-date.ts'

/** File times advance with the kernel's tick. */
const TICK_MS = 20

describe('tools/release/up-to-date', () => {
  it('repeats a step after each kind of change and after a failure, and only then', async () => {
    using root = mkdtempDisposableSync(join(tmpdir(), 'odradek-build-'))
    const at = (name: string) => join(root.path, name)
    const runs = async (step = (): void => {}): Promise<boolean> => {
      let hasRun = false
      await sleep(TICK_MS)
      await ifOutdated(root.path, 'dist/stamp', ['one.ts'], ['*.css'], async () => {
        hasRun = true
        await sleep(TICK_MS)
        step()
      })
      return hasRun
    }
    const changes = {
      first: () => {},
      edit: () => writeFileSync(at('one.ts'), 'edited'),
      rename: () => renameSync(at('older.ts'), at('one.ts')),
      add: () => writeFileSync(at('app.css'), ''),
      delete: () => rmSync(at('app.css')),
    }
    for (const name of ['older.ts', 'one.ts']) writeFileSync(at(name), '')
    for (const [name, change] of Object.entries(changes)) {
      change()
      assert.deepEqual([await runs(), await runs()], [true, false], name)
    }
    changes.edit()
    assert.deepEqual((await Promise.all([runs(), runs()])).sort(), [false, true], 'concurrently')
    changes.edit()
    await assert.rejects(runs(() => assert.fail('a syntax error')))
    assert.equal(await runs(changes.edit), true, 'after a failure')
    assert.equal(await runs(), true, 'after an edit during the step')
  })
})
