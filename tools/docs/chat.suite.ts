/**
 * Follows docs/build/chat.md in Chromium, with two replicas of each program behind a load balancer
 * and three node processes. Each test interrupts an answer, and checks all that the page has shown.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { chromium, type Page } from 'playwright-core'
import { ensureBuilt } from '../../base/testing/build.ts'
import { CHROMIUM } from '../../base/testing/chromium.ts'
import { freePorts } from '../../base/testing/free-ports.ts'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { type Client, connect, string, topic } from '../../libraries/client/client.ts'
import { must, ROOT } from '../deploy/tools.ts'
import { sleep } from '../rig/processes.ts'
import { ServerGroup } from '../rig/server-group.ts'
import { blockOf, printedExamples } from './examples.ts'
import { PRINTED_BROKER, Program, runCommands } from './program.ts'

ensureBuilt()

const PAGE = 'docs/build/chat.md'
const EXAMPLES = printedExamples().filter(({ page }) => page === PAGE)
const TOKENS = Array.from({ length: 100 }, (_, at) => `Why? ${at + 1}. `)
/** Records each text that the page shows. */
const OBSERVER = `
  globalThis.shown = []
  new MutationObserver((changes) => {
    for (const { addedNodes } of changes) if (addedNodes[0]) shown.push(addedNodes[0].data)
  }).observe(document.querySelector('#answer'), { childList: true })`

describe(PAGE, function () {
  this.timeout('5m')
  const stack = new AsyncDisposableStack()
  const [servers, workers]: [Program[], Program[]] = [[], []]
  /** The streams that the load balancer has passed on. */
  const streams: { replica: number; path: string; after: unknown }[] = []
  let [cwd, base, ports, replica] = ['', '', [] as number[], 0]
  /** Whether the load balancer replaces each position with one that no feed has. */
  let isForgetful = false
  let cluster: ServerGroup
  let client: Client
  let page: Page

  const start = (file: string, env = {}) =>
    stack.use(new Program({ cwd, env }, [process.execPath, file]))
  const startWorker = () => start('chat-worker.mts')

  async function startServer(at: number): Promise<void> {
    servers[at] = start('chat-web.mts', { PORT: `${ports[at]}` })
    const get = async () => (await fetch(`http://127.0.0.1:${ports[at]}/`)).text()
    await servers[at].until(/<form/, () => get().catch(String))
  }

  /** Sends each request to `replica`, and responds with 502 if that is down. */
  async function startBalancer(): Promise<void> {
    const balancer = createServer((incoming, outgoing) => {
      const { method, url: path, headers } = incoming
      if (headers.accept === 'text/event-stream')
        streams.push({ replica, path: path!, after: headers['last-event-id'] })
      if (isForgetful && headers['last-event-id']) headers['last-event-id'] = 'abcdefgh.0.1'
      const target = { host: '127.0.0.1', port: ports[replica], agent: false }
      const passed = request({ ...target, method, path, headers }, (response) => {
        outgoing.writeHead(response.statusCode!, response.headers).flushHeaders()
        pipeline(response, outgoing, () => {})
      })
      passed.on('error', () => outgoing.headersSent || outgoing.writeHead(502).end())
      incoming.pipe(passed)
    })
    stack.defer(() => void balancer.close().closeAllConnections())
    await once(balancer.listen(0, '127.0.0.1'), 'listening')
    base = `http://127.0.0.1:${(balancer.address() as AddressInfo).port}`
  }

  before(async function () {
    if (CHROMIUM === undefined) skip(this, 'Chromium is not installed; set CHROMIUM to its path')
    cwd = mkdtempSync(join(tmpdir(), 'odradek-chat-'))
    stack.defer(() => rmSync(cwd, { recursive: true, force: true }))
    const tarball = await must('npm', ['pack', ROOT, '--ignore-scripts', '--silent'], { cwd })
    const packages = [`./${tarball.trim()}`, ...EXAMPLES.flatMap((one) => one.packages)]
    const flags = ['--prefix', cwd, '--prefer-offline', '--no-engine-strict', '--no-audit']
    await must('npm', ['install', ...flags, ...packages], { cwd })
    cluster = await ServerGroup.start({ peer: 'odradek', count: 3 })
    stack.defer(() => cluster.remove())
    await runCommands(blockOf(PAGE, 'sh'), cluster.bootstrap, cwd)
    for (const { file, code } of EXAMPLES)
      writeFileSync(join(cwd, file), code.replace(PRINTED_BROKER, cluster.bootstrap))
    writeFileSync(join(cwd, 'chat.html'), blockOf(PAGE, 'html'))
    client = stack.use(await connect({ brokers: cluster.bootstrap, handleSignals: false }))
    ports = await freePorts(2)
    workers.push(startWorker(), startWorker())
    await Promise.all([startServer(0), startServer(1), startBalancer()])
    page = await stack.use(await chromium.launch({ executablePath: CHROMIUM! })).newPage()
    page.setDefaultTimeout(120_000)
  })
  after(() => stack.disposeAsync())
  afterEach(() => {
    isForgetful = false
    for (const one of [...servers, ...workers]) assert.ok(one.isRunning, one.stderr)
  })

  async function ask(): Promise<void> {
    streams.length = replica = 0
    await page.goto(base)
    await page.evaluate(OBSERVER)
    await page.getByLabel('Question').fill('Why?')
    await page.getByRole('button', { name: 'Ask' }).click()
  }

  const sees = (text: string) => page.getByText(text).waitFor()

  /** Returns how many tokens the page has shown of each run, none of which may have a gap. */
  async function runsUntil(status: string): Promise<number[]> {
    await page.locator('#state', { hasText: /completed|cancelled|failed|unknown/ }).waitFor()
    assert.equal(await page.locator('#state').textContent(), status)
    const shown = await page.evaluate<string[]>('shown')
    // The outcome sets the text once more.
    const last = shown.pop()
    if (status === 'completed') assert.equal(last, TOKENS.join(''))
    const runs: number[] = []
    for (const text of shown) {
      const count = text === TOKENS[0] ? 1 : runs.pop()! + 1
      assert.equal(text, TOKENS.slice(0, count).join(''))
      runs.push(count)
    }
    return runs
  }

  /** The outcome may overtake the last few tokens. */
  const assertStreamed = (runs: readonly number[]) => assert.ok(runs.at(-1)! > 80, `${runs}`)

  it('has fewer than 100 lines of code', () => {
    const code = [...EXAMPLES.map((one) => one.code), blockOf(PAGE, 'html')].join('')
    assert.ok(code.trimEnd().split('\n').length < 100)
  })

  it('continues on another replica when a server is killed, and is stopped there', async () => {
    await ask()
    await sees('Why? 3.')
    replica = 1
    await servers[0]![Symbol.asyncDispose]()
    await sees('Why? 20.')
    await page.getByRole('button', { name: 'Stop' }).click()
    assert.equal((await runsUntil('cancelled')).length, 1)
    assert.deepEqual(
      streams.map(({ replica, after }) => [replica, typeof after]),
      [
        [0, 'undefined'],
        [1, 'string'],
      ],
    )
    await sleep(10_000) // A worker that had not stopped would finish its answer.
    const key = streams[0]!.path.replace('/answers', 'acme')
    const sent = client.read(topic('tokens', { key: string, value: string }), { key })
    assert.ok((await Array.fromAsync(sent)).length < 60, 'the worker has stopped')
    await startServer(0)
  })

  it('reconnects after the load balancer has responded with an error', async () => {
    await ask()
    await sees('Why? 3.')
    await servers[0]![Symbol.asyncDispose]()
    await page.waitForResponse((response) => response.status() === 502)
    replica = 1
    await runsUntil('completed')
    await startServer(0)
  })

  it('goes on streaming after a deployment, also from a position that is gone', async () => {
    await ask()
    await sees('Why? 3.')
    ;[replica, isForgetful] = [1, true]
    await servers[0]!.interrupt()
    const runs = await runsUntil('completed')
    await startServer(0)
    assertStreamed(runs)
  })

  it('shows no token after a gap', async () => {
    const token = (at: number, text: string) => JSON.stringify({ run: 'r', at, text })
    const events = [token(0, 'a'), token(1, 'b'), token(3, 'd')].map((one) => `data: ${one}\n\n`)
    const body = `${events.join('')}event: end\ndata: {"status":"cancelled"}\n\n`
    const response = { contentType: 'text/event-stream', body }
    await page.route('**/answers/*', (route) => route.fulfill(response), { times: 1 })
    await ask()
    await page.locator('#state', { hasText: 'cancelled' }).waitFor()
    assert.equal(await page.locator('#answer').textContent(), 'ab')
  })

  it('starts the answer again when its worker is killed', async () => {
    await ask()
    await sees('Why? 3.')
    await Promise.all(workers.map((one) => one[Symbol.asyncDispose]()))
    workers.splice(0, 2, startWorker(), startWorker())
    const runs = await runsUntil('completed')
    assert.equal(runs.length, 2)
    assertStreamed(runs)
  })

  for (const at of [0, 1, 2]) {
    it(`completes an answer while node ${at + 1} is killed`, async () => {
      await ask()
      await sees('Why? 3.')
      await cluster.nodes[at]!.kill()
      assertStreamed(await runsUntil('completed'))
      await cluster.nodes[at]!.start()
      await until('the node has caught up', async () => {
        const topics = await Promise.all(['answers', 'tokens'].map(client.admin.describeTopic))
        return topics.every(({ partitions }) => partitions.every(({ isr }) => isr.length === 3))
      })
    })
  }

  it('ends the stream of an unknown answer', async () => {
    const text = await (await fetch(`${base}/answers/none`)).text()
    assert.equal(text, 'event: end\ndata: {"status":"unknown"}\n\n')
  })
})
