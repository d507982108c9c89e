import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { UserError } from '../base/errors.ts'
import { realClock } from '../base/real/clock.ts'
import { RpcError, type RpcIdentity, type RpcService, type RpcStreamHandler } from '../base/rpc.ts'
import { SimLogger } from '../base/sim/logger.ts'
import { realDriver } from '../base/testing/driver.ts'
import { rpcSuite } from '../base/testing/rpc-suite.ts'
import {
  identityIn,
  identityUri,
  type NodeCertificates,
  readCertificates,
  readServerCertificate,
} from './certificates.ts'
import { CLUSTER_PULSE, CLUSTER_STATUS, METHODS } from './methods.ts'
import { GrpcRpc } from './rpc.ts'
import { TestAuthority } from './testing/certificates.ts'
import { SUITE_METHODS } from './testing/suite-methods.ts'

type Version = 'TLSv1.2' | 'TLSv1.3'

const host = '127.0.0.1'
const CLUSTER = 'abc_DEF-123'

describe('proto/certificates', () => {
  it('finds the node identity among the subject alternative names', () => {
    const identity = { nodeId: 12, clusterId: CLUSTER }
    const uri = `URI:${identityUri(identity)}`
    for (const names of [uri, `DNS:localhost, ${uri}`, `${uri}, IP Address:127.0.0.1`]) {
      assert.deepEqual(identityIn(names), identity)
    }
    for (const names of [
      undefined,
      '',
      'DNS:localhost',
      `DNS:${identityUri(identity)}`,
      `${uri}x`,
      'URI:odradek://a b/nodes/1',
      'URI:https://cluster/nodes/1',
      'DNS:"x, URI:odradek://evil/nodes/1"',
    ]) {
      assert.equal(identityIn(names), undefined, names)
    }
  })
})

describe('proto/certificates of a CA', certificateTests)

function certificateTests(): void {
  let authority: TestAuthority
  let one: NodeCertificates
  let two: NodeCertificates
  before(() => {
    authority = new TestAuthority()
    one = authority.certificates(CLUSTER, 1)
    two = authority.certificates(CLUSTER, 2)
  })
  after(() => authority.remove())

  // Both ends share one identity, because the suite has no notion of nodes.
  rpcSuite('gRPC with certificates', () => ({
    rpc: new GrpcRpc({ clock: realClock, methods: SUITE_METHODS, certificates: one }),
    host,
    ...realDriver,
  }))
  rpcSuite('gRPC with certificates where they are optional', () => ({
    rpc: new GrpcRpc({
      clock: realClock,
      methods: SUITE_METHODS,
      certificates: one,
      takesPlain: true,
    }),
    host,
    ...realDriver,
  }))
  readTests(() => authority)
  connectionTests(() => ({ authority, one, two }))
}

function readTests(authority: () => TestAuthority): void {
  describe('proto/certificates of a file', () => {
    it('are read with their key', () => {
      const { own, authority: path } = authority().make(CLUSTER, 7)
      const pem = readFileSync(own, 'utf8')
      const authorities = readFileSync(path, 'utf8')
      const read = readCertificates({ chain: pem, key: pem, authorities }, 7, realClock.nowMs())
      assert.deepEqual(read.identity, { nodeId: 7, clusterId: CLUSTER })
      const days = (read.expiryAt(realClock.nowMs()) - realClock.nowMs()) / 86_400_000
      assert.ok(days > 820 && days < 826)
    })

    it('are rejected with advice on what to do', () => {
      const { own, authority: path } = authority().make(CLUSTER, 7)
      const pem = readFileSync(own, 'utf8')
      const other = readFileSync(authority().make(CLUSTER, 8).own, 'utf8')
      const authorities = readFileSync(path, 'utf8')
      const foreign = new TestAuthority()
      const stranger = readFileSync(foreign.make(CLUSTER, 7).authority, 'utf8')
      foreign.remove()
      const good = { chain: pem, key: pem, authorities }
      const nowMs = realClock.nowMs()
      readCertificates({ ...good, authorities: `${stranger}\n${authorities}` }, 7, nowMs)
      const cases = [
        [{ ...good, chain: 'x' }, 7, nowMs, /certificate of this node .*PEM/],
        [{ ...good, authorities: '' }, 7, nowMs, /CA certificate .*PEM/],
        [{ ...good, key: 'x' }, 7, nowMs, /private key .*PEM/],
        [{ ...good, key: other }, 7, nowMs, /private key does not match/],
        [good, 8, nowMs, /belongs to node 7.* node 8/],
        [{ ...good, chain: authorities, key: keyOf() }, 7, nowMs, /URI:odradek:\/\/CLUSTER-ID\/n/],
        [good, 7, nowMs + 900 * 86_400_000, /valid from/],
        [good, 7, 0, /valid from/],
        [{ ...good, authorities: stranger }, 7, nowMs, /not signed by .*ssl.truststore/],
      ] as const
      for (const [texts, nodeId, atMs, sentence] of cases) {
        assert.throws(
          () => readCertificates(texts, nodeId, atMs),
          (error) => error instanceof UserError && sentence.test(error.message),
          String(sentence),
        )
      }
    })

    it('expire with the first CA that they depend on', () => {
      const ca = new TestAuthority()
      try {
        ca.make(CLUSTER, 1, 9000)
        const pem = readFileSync(join(ca.directory, 'node-1.pem'), 'utf8')
        const authorities = readFileSync(join(ca.directory, 'ca.pem'), 'utf8')
        const caEndMs = Date.parse(new X509Certificate(authorities).validTo)
        const texts = { chain: pem, key: pem, authorities }
        for (const nowMs of [realClock.nowMs(), caEndMs + 1]) {
          assert.equal(readCertificates(texts, 1, nowMs).expiryAt(nowMs), caEndMs)
          assert.equal(readServerCertificate(texts, nowMs).expiryAt(nowMs), caEndMs)
          const inChain = { chain: pem + authorities, key: pem }
          assert.equal(readServerCertificate(inChain, nowMs).expiryAt(nowMs), caEndMs)
        }
        // A trusted certificate that has not signed for this node matters only until it expires.
        const other = ca.client('other').chain
        const otherEndMs = Date.parse(new X509Certificate(other).validTo)
        const both = { ...texts, authorities: authorities + other }
        const nowMs = realClock.nowMs()
        for (const loaded of [
          readCertificates(both, 1, nowMs),
          readServerCertificate(both, nowMs),
        ]) {
          assert.equal(loaded.expiryAt(nowMs), otherEndMs)
          assert.equal(loaded.expiryAt(otherEndMs + 1), caEndMs, 'without loading the files again')
        }
      } finally {
        ca.remove()
      }
    })

    const keyOf = () => readFileSync(join(authority().directory, 'ca.key'), 'utf8')
  })
}

interface Identities {
  readonly authority: TestAuthority
  readonly one: NodeCertificates
  readonly two: NodeCertificates
}

/** Records the identity of each caller and responds. */
class Service implements RpcService {
  readonly identities: (RpcIdentity | undefined)[] = []

  onStream(_method: string, stream: { readonly identity?: RpcIdentity | undefined }) {
    this.identities.push(stream.identity)
    return quiet
  }

  async onCall(_method: string, request: Buffer, _remote: string, identity?: RpcIdentity) {
    this.identities.push(identity)
    return request
  }
}

const quiet: RpcStreamHandler = { onMessage() {}, onDrain() {}, onClose() {} }

function connectionTests(identities: () => Identities): void {
  const rpcOf = (certificates?: NodeCertificates, takesPlain = false, only?: Version) =>
    new GrpcRpc({
      clock: realClock,
      takesPlain,
      ...(certificates && { certificates }),
      ...(only && { versions: { oldest: only, newest: only } }),
    })

  /** Makes a call with the given client and server certificates, and returns its outcome. */
  async function call(
    client?: NodeCertificates,
    server?: NodeCertificates,
    mixed = [false, false],
    versions: readonly (Version | undefined)[] = [],
  ) {
    const service = new Service()
    const serving = await rpcOf(server, mixed[1], versions[1]).serve({ host, port: 0 }, service)
    const peer = rpcOf(client, mixed[0], versions[0]).peer({ host, port: serving.port })
    try {
      const answer = await peer
        .call(CLUSTER_STATUS, Buffer.from('x'), 3000)
        .then(String, asRpcError)
      return { answer, service }
    } finally {
      peer.close()
      await serving.close()
    }
  }

  describe('proto/certificates on connections', () => {
    it('authenticate both ends', async () => {
      const { one, two } = identities()
      const service = new Service()
      const server = await rpcOf(two).serve(
        { host, port: 0 },
        {
          onStream(_method, stream) {
            service.onStream(_method, stream)
            stream.send(Buffer.from('hello'))
            return quiet
          },
          onCall: service.onCall.bind(service),
        },
      )
      const peer = rpcOf(one).peer({ host, port: server.port })
      let seen: RpcIdentity | undefined
      const stream = peer.stream(CLUSTER_PULSE, {
        ...quiet,
        onMessage() {
          seen = stream.identity
        },
      })
      await realDriver.until(() => seen !== undefined)
      assert.equal(String(await peer.call(CLUSTER_STATUS, Buffer.from('x'), 3000)), 'x')
      assert.deepEqual(seen, { nodeId: 2, clusterId: CLUSTER })
      assert.deepEqual(service.identities, [one.identity, one.identity])
      peer.close()
      await server.close()
    })

    it('use only the enabled TLS versions, in both directions', async () => {
      const { one, two } = identities()
      for (const [client, server, connects] of [
        ['TLSv1.3', undefined, true],
        [undefined, 'TLSv1.2', true],
        ['TLSv1.3', 'TLSv1.2', false],
        ['TLSv1.2', 'TLSv1.3', false],
      ] as const) {
        const { answer } = await call(one, two, undefined, [client, server])
        assert.equal(typeof answer === 'string', connects, `${client} to ${server}`)
      }
    })

    it('are used if both ends have them, in mixed mode', async () => {
      const { one, two } = identities()
      const [yes, no] = [true, false]
      for (const [client, server, mixed, proved] of [
        [one, two, [yes, yes], one.identity],
        [one, two, [yes, no], one.identity],
        [one, two, [no, yes], one.identity],
        [undefined, two, [no, yes], undefined],
        [one, undefined, [yes, no], undefined],
      ] as const) {
        const { answer, service } = await call(client, server, [...mixed])
        assert.equal(answer, 'x', String(answer))
        assert.deepEqual(service.identities, [proved])
      }
    })

    it('apply to new connections after renewal', async () => {
      const { authority, one, two } = identities()
      const [client, server] = [rpcOf(one), rpcOf(two)]
      const service = new Service()
      const serving = await server.serve({ host, port: 0 }, service)
      const ask = async (by: GrpcRpc) => {
        const peer = by.peer({ host, port: serving.port })
        await peer.call(CLUSTER_STATUS, Buffer.from('x'), 3000).finally(() => peer.close())
      }
      await ask(client)
      const stranger = new TestAuthority()
      try {
        const renewed = stranger.certificates(CLUSTER, 1)
        const both = renewed.authorities + authority.certificates(CLUSTER, 2).authorities
        client.renew({ ...renewed, authorities: both })
        await assert.rejects(ask(client), 'the server does not know who signed for it')
        server.renew({ ...two, authorities: both })
        await ask(client)
        assert.deepEqual(service.identities, [one.identity, one.identity])
      } finally {
        stranger.remove()
        await serving.close()
      }
    })

    for (const takesPlain of [false, true]) {
      it(`admit only nodes of the cluster to any method (plaintext: ${takesPlain})`, async () => {
        const { authority, one, two } = identities()
        const service = new Service()
        const logger = new SimLogger()
        const rpc = new GrpcRpc({ clock: realClock, certificates: two, takesPlain, logger })
        const server = await rpc.serve({ host, port: 0 }, service)
        try {
          for (const { chain, key } of [authority.client('app'), authority.certificates('x', 1)]) {
            // The caller trusts the server, so only the server can reject the RPC.
            const peer = rpcOf({ ...one, chain, key }).peer({ host, port: server.port })
            const outcomes = METHODS.map(({ name, isStream }) =>
              isStream
                ? new Promise<RpcError | undefined>((onClose) => {
                    peer.stream(name, { ...quiet, onClose }).end()
                  })
                : peer.call(name, Buffer.from('x'), 3000).then(() => undefined, asRpcError),
            )
            const codes = (await Promise.all(outcomes)).map((error) => error?.code)
            peer.close()
            assert.deepEqual(new Set(codes), new Set(['denied']))
            const pulse = await outcomes[METHODS.findIndex(({ name }) => name === CLUSTER_PULSE)]
            assert.equal(pulse?.linkCause, 'tls')
          }
        } finally {
          await server.close()
        }
        assert.deepEqual(service.identities, [])
        const logged = logger.lines.map(({ fields }) => [fields['event'], fields['subject']])
        assert.deepEqual(logged, [['peer.authentication_failed', 'app']])
      })
    }

    it('keep two clusters with the same CA apart', async () => {
      const { authority, one } = identities()
      const { answer, service } = await call(one, authority.certificates('another', 2))
      assert.ok(answer instanceof RpcError)
      assert.deepEqual([answer.code, answer.linkCause], ['denied', 'tls'])
      assert.match(answer.message, /cluster another.* node 1 .*cluster abc_DEF-123/)
      assert.deepEqual(service.identities, [])
    })

    it('reject a peer without a certificate, or with an untrusted one', async () => {
      const { one, two } = identities()
      const stranger = new TestAuthority()
      try {
        const foreign = stranger.certificates(CLUSTER, 3)
        const pairs = [
          [undefined, two],
          [one, undefined],
          [foreign, two],
          [one, foreign],
        ] as const
        for (const [client, server] of pairs) {
          const { answer, service } = await call(client, server)
          assert.ok(answer instanceof RpcError, String(answer))
          assert.ok(['denied', 'unavailable'].includes(answer.code), answer.code)
          assert.deepEqual(service.identities, [])
        }
      } finally {
        stranger.remove()
      }
    })
  })
}

function asRpcError(error: unknown): RpcError {
  assert.ok(error instanceof RpcError)
  return error
}
