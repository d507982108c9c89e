/**
 * Follows docs/operate/erasure.md on three real nodes, and searches their disks, the object store
 * and the local state of a stream application for a person's bytes. The commands run as printed,
 * and then the deadlines are shortened from days to seconds.
 */
import assert from 'node:assert/strict'
import { exec } from 'node:child_process'
import { globSync, mkdirSync, readFileSync, rmSync } from 'node:fs'
import { join, matchesGlob, relative } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { gunzipSync } from 'node:zlib'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import { localStoreSettings } from '../../kafka/config/object-store.ts'
import { type Client, connect, string, topic } from '../../libraries/client/client.ts'
import { queue } from '../../libraries/queue/queue.ts'
import { app, tumbling } from '../../libraries/streams/app.ts'
import { temporaryDirectory } from '../../tools/rig/processes.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'

const PAGE = new URL('../../docs/operate/erasure.md', import.meta.url)
const [DEADLINES, ERASE, DELETE_STATE, BACK_UP, ...others] = readFileSync(PAGE, 'utf8')
  .matchAll(/^```sh\n(.*?)^```$/gms)
  .map(([, commands]) => commands!)

const KEY = 'c-1042'
/** The value has no repetitions, so that compression would leave it readable. */
const SECRET = 'Zq7Xw2Kv9Jm4Hb'
const BYSTANDER = 'Tn5Rc8Ly3Gd6Pf'
const KEEP_KEYS = 'delete.retention.ms=1s'
const WAIT = { timeoutMs: 240_000, intervalMs: 1000 }

const textTopic = (name: string) => topic(name, { key: string, value: string })
const [customers, orders] = [textTopic('customers'), textTopic('orders')]
const quiet = { log: () => {}, handleSignals: false }

const shop = app('shop', (t) => {
  const table = t.table('customers', customers)
  const names = table.join(
    'names',
    table.map('trimmed', (name) => name.trim()),
    (_, name) => name,
  )
  t.stream(orders)
    .keyBy('by-item', (order) => order.split(' ')[0]!, string)
    .window(tumbling('1h', { grace: '1m' }))
    .count('sold')
  return { table, names }
})

describe('chaos-tests/operations: erasing a person', function () {
  this.timeout(600_000)
  this.bail(true)
  const directory = temporaryDirectory('erasure')
  const [store, cache] = [join(directory, 'store'), join(directory, 'cache')]
  let group: ServerGroup
  let client: Client
  let running: Awaited<ReturnType<typeof startShop>> | undefined

  const startShop = () =>
    shop.start({ brokers: group.bootstrap, state: join(cache, 'odradek/streams'), ...quiet })

  async function run(commands: string): Promise<void> {
    const env = { ...process.env, ODRADEK_BOOTSTRAP: group.bootstrap, XDG_CACHE_HOME: cache }
    const odradek = `odradek() { "${process.execPath}" "${PROGRAM}" "$@"; }`
    await promisify(exec)(`set -e\n${odradek}\n${commands}`, { env })
  }

  /** Returns the files that contain the text, as `node-1/data/...`, `store/...` or `cache/...`. */
  function filesWith(text: string): string[] {
    const nodes = group.nodes.map((node, at) => [`node-${at + 1}`, node.directory] as const)
    return [...nodes, ['', directory] as const].flatMap(([name, cwd]) =>
      globSync(['**/*', '**/.*'], { cwd, withFileTypes: true })
        .filter((entry) => entry.isFile())
        .map((entry) => join(entry.parentPath, entry.name))
        .filter((path) => contains(path, text))
        .map((path) => join(name, relative(cwd, path))),
    )
  }

  /** Waits until the files with the secret or the key satisfy a check, or throws its last error. */
  async function untilFiles(check: (files: string[]) => void): Promise<void> {
    for (const deadlineMs = performance.now() + WAIT.timeoutMs; ; await sleep(WAIT.intervalMs)) {
      try {
        return check([...new Set([SECRET, KEY].flatMap(filesWith))])
      } catch (error) {
        if (performance.now() > deadlineMs) throw error
      }
    }
  }

  const untilFound = (patterns: string[]) =>
    untilFiles((files) => {
      const missing = patterns.filter((one) => !files.some((path) => matchesGlob(path, one)))
      assert.deepEqual(missing, [])
    })

  const onAllNodes = (...patterns: string[]) =>
    patterns.flatMap((pattern) => [1, 2, 3].map((id) => `node-${id}/data/${pattern}`))

  before(async () => {
    assert.deepEqual(others, [], 'the suite runs every command of the page')
    mkdirSync(store)
    const properties = {
      ...localStoreSettings(store),
      'num.partitions': '1',
      'offsets.topic.num.partitions': '1',
      'transaction.state.log.num.partitions': '1',
      'share.coordinator.state.topic.num.partitions': '1',
      'log.cleaner.backoff.ms': '500',
      'log.segment.delete.delay.ms': '1000',
      'remote.log.upload.interval.ms': '1000',
      'remote.log.delete.delay.ms': '2000',
      'backup.retention.ms': '2000',
    }
    group = await ServerGroup.start({ peer: 'odradek', count: 3, properties })
    client = await connect({ brokers: group.bootstrap, ...quiet })
  })

  after(async () => {
    await running?.close()
    await client?.close()
    await group?.remove()
    rmSync(directory, { recursive: true })
  })

  it('finds the person in the topics, the journal, the store and the local state', async () => {
    await run(`odradek topic create customers --config cleanup.policy=compact
      odradek topic create orders --config remote.storage.enable=true`)
    const mails = queue('mails', string, { brokers: group.bootstrap, ...quiet })
    try {
      await mails.work({ attempts: 1 }, async (mail) => assert.ok(!mail.startsWith('bounce')))
      await run(DEADLINES!)
      running = await startShop()
      await client.send(customers, { key: 'c-7', value: BYSTANDER })
      await client.send(customers, { key: KEY, value: SECRET })
      await client.send(orders, { key: KEY, value: `tea for ${SECRET}` })
      await mails.add(`welcome ${SECRET}`, { key: KEY })
      await mails.add(`bounce ${SECRET}`, { key: KEY })
      await mails.add(`remind ${SECRET}`, { key: KEY, id: `remind-${KEY}`, delay: '30d' })
      await untilFound(onAllNodes('.journal-*'))
      await until('a job has failed', async () => (await mails.counts()).failed === 1, WAIT)
      assert.ok(await mails.cancel(`remind-${KEY}`))
      await mails.drained()
    } finally {
      await mails.close()
    }
    const topics = ['customers', 'orders', 'mails', 'mails.dlq', '*-changelog', '*-repartition']
    await untilFound(onAllNodes(...topics.map((name) => `${name}-0/*.log`)))
    await run(BACK_UP!)
    await untilFound(['store/*/*/0/*.log', 'store/*/copies/**/*.log', 'cache/**'])
  })

  it('finds nothing in the logs or in a support bundle', async () => {
    const bundle = join(directory, 'bundle.tar.gz')
    const http = group.nodes.map(({ ports }) => `127.0.0.1:${ports.http}`).join(',')
    await run(
      `odradek debug bundle --http ${http} --log ${group.nodes[0]!.logFile} --file ${bundle}`,
    )
    const logs = group.nodes.map(({ logFile }) => readFileSync(logFile))
    const all = Buffer.concat([gunzipSync(readFileSync(bundle)), ...logs])
    assert.deepEqual(
      ['customers', SECRET, KEY].filter((text) => all.includes(text)),
      ['customers'],
    )
  })

  it('removes the person from the nodes, which get no further records', async () => {
    for (const name of await client.admin.listTopics()) {
      if (name.endsWith('-changelog')) await run(`odradek topic alter ${name} -c ${KEEP_KEYS}`)
    }
    await run(ERASE!)
    await run(DEADLINES!.replaceAll(/=(\d)d\b/g, '=$1s').replaceAll('\n', ' --yes\n'))
    const isOnNode = (path: string) => path.startsWith('node-')
    await untilFiles((files) => assert.deepEqual(files.filter(isOnNode), []))
  })

  it('removes the person from the local state and the store', async () => {
    await running!.close()
    await run(DELETE_STATE!)
    running = await startShop()
    await run(BACK_UP!)
    await untilFiles((files) => assert.deepEqual(files, []))
  })

  it('keeps the other customer everywhere, and nothing of the person', async () => {
    assert.equal(await running!.allStores.table.get('c-7'), BYSTANDER)
    assert.equal(await running!.allStores.table.get(KEY), undefined)
    await running!.close()
    // A clean shutdown would remove the journal.
    await Promise.all(group.nodes.map((node) => node.kill()))
    const places = new Set(filesWith(BYSTANDER).map((path) => path.split('/')[0]))
    assert.deepEqual(places, new Set(['node-1', 'node-2', 'node-3', 'store', 'cache']))
    assert.deepEqual([SECRET, KEY].flatMap(filesWith), [])
  })
})

/** A running node may have renamed or removed the file, so the last test searches stopped nodes. */
function contains(path: string, text: string): boolean {
  try {
    return readFileSync(path).includes(text)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false
    throw error
  }
}
