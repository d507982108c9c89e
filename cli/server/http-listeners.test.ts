import assert from 'node:assert/strict'
import { SILENT } from '../../base/logger.ts'
import { freePort } from '../../base/testing/free-ports.ts'
import { skip } from '../../base/testing/skip.ts'
import { loadSettings } from '../../kafka/config/load.ts'
import { listenForHttp, monitoringAddresses } from './http-listeners.ts'

const settingsOf = (flags: Record<string, string>) =>
  loadSettings({ flags: { 'node.id': '1', ...flags } })
const statusOf = async (url: string, method = 'GET') => {
  const response = await fetch(url, { method, headers: { connection: 'close' } })
  await response.arrayBuffer()
  return response.status
}
/** The status of an endpoint that is served, while no node is attached to the server. */
const STARTING = 503
const OTHER_PATHS = ['/', '/api/v1/config', '/api/v1/topics', '/api/v1/session', '/metrics/../x']

async function assertOnlyMonitoring(origin: string) {
  assert.equal(await statusOf(`${origin}/livez`), 200)
  assert.equal(await statusOf(`${origin}/metrics`), STARTING)
  for (const path of OTHER_PATHS) assert.equal(await statusOf(origin + path), 403, path)
  assert.equal(await statusOf(`${origin}/api/v1/drain`, 'POST'), 403)
}

describe('cli/server/http-listeners', () => {
  it('monitors a node on the hosts of its listeners, unless http.address is set', async () => {
    const hosts = async (flags: Record<string, string>) =>
      (await monitoringAddresses(settingsOf(flags))).map(({ host, port }) => `${host}:${port}`)
    const listeners = 'PLAINTEXT://192.0.2.1:9092,CONTROLLER://192.0.2.1:9093'
    assert.deepEqual(await hosts({ listeners }), ['192.0.2.1:9644'])
    assert.deepEqual(await hosts({ listeners: 'PLAINTEXT://:9092' }), [':9644'])
    assert.deepEqual(await hosts({}), [])
    assert.deepEqual(
      await hosts({ listeners: 'PLAINTEXT://localhost:9092,CONTROLLER://:9093' }),
      [],
    )
    assert.deepEqual(await hosts({ listeners, 'http.address': '127.0.0.1:9644' }), [])
    assert.deepEqual(await hosts({ listeners, 'http.monitoring.address': '' }), [])
  })

  it('serves only metrics and probes on the monitoring address', async () => {
    const port = await freePort()
    const flags = { 'http.address': '127.0.0.1:0', 'http.monitoring.address': `127.0.0.1:${port}` }
    const admin = await listenForHttp(settingsOf(flags), SILENT, undefined)
    try {
      await assertOnlyMonitoring(`http://127.0.0.1:${port}`)
      assert.equal(await statusOf(`http://127.0.0.1:${admin?.port}/api/v1/config`), STARTING)
    } finally {
      await admin?.close()
    }
  })

  it('serves everything if http.address is a wildcard too', async () => {
    for (const host of ['', '0.0.0.0']) {
      const port = await freePort()
      const flags = { 'http.address': `${host}:${port}`, 'http.monitoring.address': `:${port}` }
      const admin = await listenForHttp(settingsOf(flags), SILENT, undefined)
      try {
        assert.equal(await statusOf(`http://127.0.0.1:${port}/api/v1/config`), STARTING)
      } finally {
        await admin?.close()
      }
    }
  })

  it('tells the two addresses apart when a wildcard shares the port', async function () {
    if (process.platform !== 'linux') skip(this, 'needs a second loopback address')
    const port = await freePort()
    const flags = {
      'http.address': `127.0.0.1:${port}`,
      'http.monitoring.address': `0.0.0.0:${port}`,
    }
    const admin = await listenForHttp(settingsOf(flags), SILENT, undefined)
    try {
      await assertOnlyMonitoring(`http://127.0.0.2:${port}`)
      assert.equal(await statusOf(`http://127.0.0.1:${port}/api/v1/config`), STARTING)
    } finally {
      await admin?.close()
    }
  })
})
