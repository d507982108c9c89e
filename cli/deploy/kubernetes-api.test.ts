import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import type { ServerResponse } from 'node:http'
import { createServer, type Server } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { makeAuthority, makeCertificate } from '../../base/security/certificate-maker.ts'
import { KubernetesApi, unlessNotFound } from './kubernetes-api.ts'

type Respond = (response: ServerResponse) => void

const throttled: Respond = (response) =>
  response.writeHead(429).end('Too many requests, please try again later.\n')
const status =
  (code: number, message: string): Respond =>
  (response) =>
    response.writeHead(code).end(JSON.stringify({ kind: 'Status', code, message }))

describe('cli/deploy/kubernetes-api', () => {
  const { env } = process
  let account: string
  let server: Server
  /** The next responses. Once they are used up, requests succeed. */
  let responses: Respond[]

  before(async () => {
    const options = { name: 'api', nowMs: Date.now(), days: 1, serial: Buffer.of(1) }
    const authority = { ...makeAuthority({ ...options, name: 'ca' }), name: 'ca' }
    const names = { hosts: [], addresses: [Buffer.of(127, 0, 0, 1)], uris: [] }
    const { certificate: cert, key } = makeCertificate({ ...options, names }, authority)
    account = mkdtempSync(join(tmpdir(), 'odradek-account-'))
    const files = { namespace: 'shop', token: 'token', 'ca.crt': authority.certificate }
    for (const [name, text] of Object.entries(files)) writeFileSync(join(account, name), text)
    server = createServer({ cert, key }, (_, response) => {
      const respond = responses.shift() ?? (() => response.end('{"spec":{"replicas":3}}'))
      respond(response)
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const port = `${(server.address() as AddressInfo).port}`
    process.env = { ...env, KUBERNETES_SERVICE_HOST: '127.0.0.1', KUBERNETES_SERVICE_PORT: port }
  })

  after(async () => {
    process.env = env
    server.closeAllConnections()
    await once(server.close(), 'close')
    rmSync(account, { recursive: true })
  })

  it('retries a plain-text 429, a failure of the server and a lost connection', async () => {
    const api = new KubernetesApi({ account, retryMs: 10_000 })
    const lost: Respond = (response) => response.destroy()
    for (const failure of [throttled, status(500, 'etcdserver: leader changed'), lost]) {
      responses = [failure]
      assert.equal((await api.patchStatefulSet('odradek', {})).spec.replicas, 3)
    }
  })

  it('reports a permanent error immediately, and a temporary one at the limit', async () => {
    const api = new KubernetesApi({ account, retryMs: 50 })
    responses = [status(403, 'it is forbidden'), status(404, 'not found')]
    await assert.rejects(api.statefulSet('odradek'), { message: 'Kubernetes: it is forbidden' })
    assert.equal(await api.statefulSet('odradek').catch(unlessNotFound), undefined)
    responses = Array(10).fill(throttled)
    await assert.rejects(api.statefulSet('odradek'), { cause: 429, message: /429 Too many/ })
  })

  it('does not repeat an eviction, whose reason may no longer hold', async () => {
    responses = [status(429, 'it would violate the disruption budget')]
    await assert.rejects(new KubernetesApi({ account }).evictPod('odradek-0', 'id'), /budget/)
  })
})
