import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { skip } from '../../base/testing/skip.ts'

const MODULE = new URL('../../libraries/client/options/signals.ts', import.meta.url).href

/** Runs a program that sends itself SIGTERM, and returns its output and its fatal signal. */
function terminate(prelude: string): [string, string | null] {
  const program = `
    import { onSignals } from '${MODULE}'
    const alive = setInterval(() => {}, 1000)
    ${prelude}
    onSignals(async () => console.log('closed'))
    process.kill(process.pid, 'SIGTERM')`
  const { stdout, signal } = spawnSync(process.execPath, ['--input-type=module', '-e', program])
  return [stdout.toString(), signal]
}

describe('odradek/streams and odradek/queue on SIGTERM', () => {
  before(function () {
    if (process.platform === 'win32') skip(this, 'a Windows process cannot handle SIGTERM')
  })

  it('ends the process after closing', () => {
    assert.deepEqual(terminate(''), ['closed\n', 'SIGTERM'])
  })

  it('closes many workers first, without a warning about listeners', () => {
    const prelude = `
      process.on('warning', ({ name }) => console.log(name))
      const pause = () => new Promise((done) => setTimeout(done, 20))
      for (let i = 0; i < 12; i++) onSignals(() => pause().then(() => console.log('.')))`
    assert.deepEqual(terminate(prelude), [`closed\n${'.\n'.repeat(12)}`, 'SIGTERM'])
  })

  for (const method of ['on', 'once']) {
    it(`leaves the exit to a handler that the program added with process.${method}`, () => {
      const cleanUp = `() => { console.log('cleaned up'); clearInterval(alive) }`
      const prelude = `process.${method}('SIGTERM', () => setTimeout(${cleanUp}, 20))`
      assert.deepEqual(terminate(prelude), ['closed\ncleaned up\n', null])
    })
  }
})
