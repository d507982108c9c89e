/** Tests the image's health check, run as Docker runs it. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { SILENT } from '../../base/logger.ts'
import { freePort } from '../../base/testing/free-ports.ts'
import type { Readiness } from '../../http/api/node.ts'
import type { Api } from '../../http/server/router.ts'
import { HttpServer } from '../../http/server/server.ts'
import { ROOT } from './tools.ts'

describe('deploy/docker/healthcheck', () => {
  it('passes for a node that is starting or has out-of-sync replicas', async () => {
    const admin = new HttpServer(SILENT, [])
    await admin.listen('127.0.0.1', await freePort())
    const check = async () => {
      const env = { ...process.env, ODRADEK_HTTP_ADDRESS: `:${admin.port}` }
      const child = spawn(process.execPath, [`${ROOT}/deploy/docker/healthcheck.js`], { env })
      return (await once(child, 'exit'))[0]
    }
    const show = (readiness: Readiness) =>
      admin.attach({ readiness: () => readiness, close() {} } as Api)
    assert.equal(await check(), 1, 'it is starting')
    show({
      isReady: false,
      state: 'running',
      status: 'running',
      reasons: ['1 replicas are not in sync yet'],
    })
    assert.equal(await check(), 0)
    show({ isReady: false, state: 'draining', status: 'draining', reasons: ['draining'] })
    assert.equal(await check(), 1)
    await admin.close()
    assert.equal(await check(), 1, 'nobody listens')
  })
})
