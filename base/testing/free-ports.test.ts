import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { freePort, tryReservePort } from './free-ports.ts'

describe('base/testing/free-ports', () => {
  it('keeps a closed port reserved, in this process and in others', async () => {
    const port = await freePort()
    const server = createServer()
    await once(server.listen(port, '127.0.0.1'), 'listening')
    await once(server.close(), 'close')
    assert.equal(await tryReservePort(port), false)
    const script = `import(${JSON.stringify(new URL('./free-ports.ts', import.meta.url))})
      .then(async (ports) => process.stdout.write(String(await ports.tryReservePort(${port}))))`
    assert.equal(execFileSync(process.execPath, ['-e', script], { encoding: 'utf8' }), 'false')
  })

  it('does not reserve a port that has a listener', async () => {
    const server = createServer()
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const isReserved = await tryReservePort((server.address() as AddressInfo).port)
    server.close()
    assert.equal(isReserved, false)
  })
})
