/**
 * Cuts one consumer, application or worker off from a real broker, by stalling or by resetting its
 * connections. Its handlers must be aborted before its successor starts, and no more may start.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { built } from '../../base/testing/build.ts'
import { freePorts } from '../../base/testing/free-ports.ts'
import { skip } from '../../base/testing/skip.ts'
import { connect, string, topic } from '../../libraries/client/client.ts'
import { queue } from '../../libraries/queue/queue.ts'
import { app } from '../../libraries/streams/app.ts'
import { Link } from '../../tools/rig/link.ts'
import {
  type Peer,
  type ServerProcess,
  sleep,
  startServer,
  temporaryDirectory,
} from '../../tools/rig/processes.ts'
import { prepareKafkaLibs, Unavailable } from '../../tools/rig/toolchains.ts'
import { QUICK_SETTINGS } from '../queue/queue-fixture.ts'
import { eventually, range } from './testing/fixture.ts'
import { CLIENT_TEST_SETTINGS } from './testing/settings.ts'

type Handle = (signal: AbortSignal) => unknown
type Start = (brokers: string, name: string, handle: Handle) => Promise<() => Promise<void>>

const QUIET = { log() {}, handleSignals: false }
const SESSION_MS = 6000
const FAULTS = {
  stalled: { isStalledForth: true, isStalledBack: true },
  reset: { isRefused: true },
}
/** Joins a group for a second. */
const VISITOR = `
  import { connect, string, topic } from '${pathToFileURL(built('libraries/client.js'))}'
  const [brokers, group] = process.argv.slice(1)
  const client = await connect({ brokers })
  await client.consume(topic(group, { value: string }), { group }, () => {})
  setTimeout(client.close, 1000)`
const textsOf = (name: string) => topic(name, { key: string, value: string })

const consumerOf =
  (options: object): Start =>
  async (brokers, group, handle) => {
    const client = await connect({ brokers, ...QUIET })
    const all = { group, closeTimeout: 0, ...options }
    await client.consume(textsOf(group), all, (_, { signal }) => handle(signal))
    return client.close
  }

const LIBRARIES: Readonly<Record<string, Start>> = {
  'a KIP-848 consumer': consumerOf({ protocol: 'consumer' }),
  'a classic consumer': consumerOf({ sessionTimeout: SESSION_MS }),
  'a stream application': async (brokers, name, handle) => {
    const state = temporaryDirectory('cuts')
    const running = await app(name, (t) => {
      t.each('work', textsOf(name), {}, async (_, { signal }) => void (await handle(signal)))
    }).start({ brokers, state, sessionTimeout: SESSION_MS, ...QUIET })
    return () => running.close().finally(() => rmSync(state, { recursive: true }))
  },
  'a queue worker': async (brokers, name, handle) => {
    const jobs = queue(name, string, { brokers, ...QUIET })
    const options = { lockDuration: SESSION_MS, backoff: 0, closeTimeout: 0 }
    await jobs.work(options, (_, { signal }) => handle(signal))
    return () => jobs.close()
  },
}

for (const peer of ['odradek', 'kafka'] satisfies Peer[]) {
  describe(`the libraries behind a broken network, on ${peer}`, function () {
    this.timeout('4m')
    let server: ServerProcess
    let link: Link
    const brokers = () => server.bootstrap

    before(async function () {
      const kafkaLibs =
        peer === 'kafka' &&
        (await prepareKafkaLibs().catch((error) =>
          error instanceof Unavailable ? skip(this, error.message) : Promise.reject(error),
        ))
      ;[server, link] = await startWithLink(peer, kafkaLibs)
    })
    afterEach(() => link?.heal())
    after(async () => {
      await link?.close()
      await server?.kill().then(() => server.remove())
    })

    async function fill(count: number): Promise<string> {
      const name = `t-${randomUUID()}`
      await using client = await connect({ brokers: brokers(), ...QUIET })
      await client.admin.createTopics([name], { partitions: 1 })
      await client.send(
        textsOf(name),
        range(0, count).map((at) => ({ key: 'key', value: `${at}` })),
      )
      return name
    }

    for (const [what, start] of Object.entries(LIBRARIES)) {
      for (const [how, faults] of Object.entries(FAULTS)) {
        it(`stops ${what} whose connections are ${how}`, async () => {
          const name = await fill(what.includes('queue') ? 1 : 100)
          const signals: AbortSignal[] = []
          const closeFirst = await start(`127.0.0.1:${link.port}`, name, (signal) => {
            signals.push(signal)
            return once(signal, 'abort')
          })
          await eventually('the first has started', () => signals.length > 0)
          link.set(faults)
          let before: boolean[] | undefined
          const closeSecond = await start(brokers(), name, () => {
            before ??= signals.map(({ aborted }) => aborted)
          })
          await eventually('the second has taken over', () => before !== undefined)
          await sleep(500) // The first must not start another handler.
          const after = signals.length
          link.heal()
          await Promise.all([closeFirst(), closeSecond()])
          assert.deepEqual([before, after], [[true], 1])
        })
      }
    }

    it('keeps a KIP-848 consumer whose epoch rises several times while it blocks', async () => {
      const name = await fill(2)
      const signals: AbortSignal[] = []
      const close = await consumerOf({})(brokers(), name, async (signal) => {
        if (signals.push(signal) > 1) return
        for (let round = 0; round < 3; round++)
          execFileSync(process.execPath, ['--input-type=module', '-e', VISITOR, brokers(), name])
        await sleep(1000) // A lost partition would abort the handler now.
      })
      await eventually('both are handled', () => signals.length >= 2)
      const aborted = signals.map((signal) => signal.aborted)
      await close()
      assert.deepEqual(aborted, [false, false])
    })

    for (const what of ['a KIP-848 consumer', 'a classic consumer']) {
      it(`keeps the partition of ${what} that blocks for longer than its session`, async () => {
        const signals: AbortSignal[] = []
        const close = await LIBRARIES[what]!(brokers(), await fill(2), async (signal) => {
          if (signals.push(signal) > 1) return
          Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, SESSION_MS + 2000)
          await sleep(1000) // A lost partition would abort the handler now.
        })
        await eventually('both are handled', () => signals.length >= 2)
        const aborted = signals.map((signal) => signal.aborted)
        await close()
        assert.deepEqual(aborted, [false, false])
      })
    }
  })
}

/** Starts a broker with a second listener, which clients reach only through the link. */
async function startWithLink(peer: Peer, kafkaLibs: string | false) {
  const [direct, linked, proxied, controller, http] = await freePorts(5)
  const host = '127.0.0.1'
  const plain = `PLAINTEXT://${host}:${direct}`
  const properties = {
    ...CLIENT_TEST_SETTINGS,
    ...QUICK_SETTINGS,
    'group.share.session.timeout.ms': `${SESSION_MS}`,
    'group.share.min.session.timeout.ms': `${SESSION_MS}`,
    'group.share.heartbeat.interval.ms': '500',
    'group.share.min.heartbeat.interval.ms': '500',
    listeners: `${plain},LINKED://${host}:${linked},CONTROLLER://${host}:${controller}`,
    'advertised.listeners': `${plain},LINKED://${host}:${proxied}`,
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,LINKED:PLAINTEXT,CONTROLLER:PLAINTEXT',
  }
  const kafka = kafkaLibs && {
    kafkaLibs,
    runtimeArguments: ['-Xms128m', '-Xmx256m', '-XX:TieredStopAtLevel=1'],
  }
  const ports = { kafka: direct!, controller: controller!, http: http! }
  return [
    await startServer({ peer, properties, ports, readyTimeoutMs: 180_000, ...kafka }),
    await Link.open(linked!, proxied),
  ] as const
}
