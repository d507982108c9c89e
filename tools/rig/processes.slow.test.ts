import assert from 'node:assert/strict'
import { startServer } from './processes.ts'

describe('tools/rig/processes', () => {
  it('treats a resumed process as running and does not start a second one', async () => {
    const server = await startServer({ peer: 'odradek' })
    try {
      server.signal('SIGSTOP')
      server.signal('SIGCONT')
      assert.equal(server.isRunning, true)
      await assert.rejects(server.start(), /runs already/)
      await server.kill()
      assert.equal(server.isRunning, false)
    } finally {
      await server.remove()
    }
  })
})
