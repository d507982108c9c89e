/**
 * Compares docs/reference/metrics.md with the metrics that three running nodes export under load.
 */

import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import { planNodes } from '../../cli/dev/dev-node.ts'
import { freeDevPort } from '../../cli/dev/testing/free-port.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { createTopic } from '../../libraries/client/admin/topics.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { GroupMember } from '../../libraries/client/group-member.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { HELD_RECORDS, REBALANCING_GROUP, SHARE_GROUP, withStuckGroups } from './stuck-groups.ts'
import { ROOT } from './tools.ts'

const NODES = 3
const TOPIC = 'shown'
/** Phase timings are sampled for only one produce request in 17. */
const SENDS = 80
/** These nodes do not use TLS, so they export no certificate metrics. */
const OF_CERTIFICATES = 'odradek_certificate_'
/** Exported only while a node has a finding; see chaos-tests/sim/scenarios/health.suite.ts. */
const OF_FINDINGS = 'odradek_health_finding_seconds gauge'
/** Exported from a group's first sample until its first commit; see chaos-tests/drills. */
const OF_NEW_GROUPS = 'odradek_group_uncommitted_records gauge'
/** Exported only while the object store is unavailable. */
const OF_OUTAGES = 'odradek_store_outage_disk_seconds gauge'
/** Exported only while a node is demoted. */
const OF_DEMOTIONS = 'odradek_node_demoted gauge'
/** Exported only while a link is down; see chaos-tests/firewalls/run.ts. */
const OF_LINKS = 'odradek_link_down gauge'
/** Exported only while a mirror copies; see chaos-tests/mirror/mirror.slow.test.ts. */
const OF_MIRRORS = 'odradek_mirror_'
const TOO_LARGE_BYTES = 2_000_000

/** Returns the name and type of each metric family in docs/reference/metrics.md. */
function listed(): string[] {
  const page = readFileSync(join(ROOT, 'docs/reference/metrics.md'), 'utf8')
  return [...page.matchAll(/^\| (odradek_\w+) \| (\w+) \|/gm)].map(
    ([, name, type]) => `${name} ${type}`,
  )
}

async function scrape(httpPort: number): Promise<string> {
  return (await fetch(`http://127.0.0.1:${httpPort}/metrics`)).text()
}

/** Returns what the gauges of all nodes together report about the stuck groups. */
async function stuckState(httpPorts: readonly number[]) {
  const lines = (await Promise.all(httpPorts.map(scrape))).join('\n').split('\n')
  const sum = (name: string, ...labels: string[]) =>
    lines
      .filter((line) => line.startsWith(`${name}{`) && labels.every((one) => line.includes(one)))
      .reduce((total, line) => total + Number(line.split(' ').at(-1)), 0)
  const share = `group="${SHARE_GROUP}"`
  return {
    isRebalancing: sum('odradek_group_rebalancing_seconds', `group="${REBALANCING_GROUP}"`) > 0,
    acquired: sum('odradek_share_in_flight_records', share, 'state="acquired"'),
    archiving: sum('odradek_share_in_flight_records', share, 'state="archiving"'),
    blocked: sum('odradek_share_blocked_dead_letter_records', share),
  }
}

async function expectState(
  httpPorts: readonly number[],
  expected: Awaited<ReturnType<typeof stuckState>>,
): Promise<void> {
  await until('the gauges match', async () => {
    return isDeepStrictEqual(await stuckState(httpPorts), expected)
  }).catch(async () => assert.deepEqual(await stuckState(httpPorts), expected))
}

/** Returns the families for which the nodes export at least one sample. */
async function shown(httpPorts: readonly number[]): Promise<Set<string>> {
  const families = new Set<string>()
  for (const port of httpPorts) {
    const text = await scrape(port)
    const sampled = new Set([...text.matchAll(/^(odradek_\w+)(?=[ {])/gm)].map(([, name]) => name!))
    for (const [, name, type] of text.matchAll(/^# TYPE (odradek_\w+) (\w+)$/gm)) {
      const sample = type === 'histogram' ? `${name}_count` : name!
      if (sampled.has(sample)) families.add(`${name} ${type}`)
    }
  }
  return families
}

describe('tools/deploy/live-metrics', () => {
  let dev: ChildProcess
  let plans: ReturnType<typeof planNodes>
  let cluster: Cluster | undefined
  let member: GroupMember | undefined
  let lastPid: number
  let registryUrl: string

  function connect(): Cluster {
    const bootstrap = plans.map(({ kafka }) => kafka)
    const deps = { network: realNetwork, clock: realClock }
    return new Cluster(deps, { bootstrap, clientId: 'live-metrics', timeoutMs: 20_000 })
  }

  before(async () => {
    const first = await freeDevPort(NODES)
    plans = planNodes('', NODES, first)
    const args = ['dev', '--ephemeral', '--tiered', '--port', String(first)]
    args.push('--set', 'backup.interval.ms=3600000')
    dev = spawn(process.execPath, [PROGRAM, ...args], {
      stdio: ['ignore', 'pipe', 'ignore'],
    })
    let output = ''
    dev.stdout!.on('data', (chunk: Buffer) => {
      output += chunk.toString()
    })
    await until('three nodes are ready', () => /schema registry: .*\n/.test(output))
    lastPid = Number(new RegExp(`^ +${NODES} +(\\d+) `, 'm').exec(output)![1])
    registryUrl = /schema registry: ([^,\s]+)/.exec(output)![1]!
    cluster = connect()
  })
  after(async () => {
    await member?.close()
    await cluster?.close()
    const gone = once(dev, 'exit')
    if (dev.exitCode === null && dev.kill('SIGTERM')) await gone
  })

  it('nodes under load export exactly the families in docs/reference/metrics.md', async () => {
    const client = cluster!
    const configs = { 'remote.storage.enable': true }
    await createTopic(remoteRequests(client), { name: TOPIC, configs })
    const body = JSON.stringify({ schema: '"int"' })
    const headers = { 'content-type': 'application/json' }
    const subject = `${registryUrl}/subjects/numbers/versions`
    assert.match(await (await fetch(subject, { method: 'POST', headers, body })).text(), /"id":1/)
    const producer = new Producer(client)
    for (let i = 0; i < SENDS; i++) {
      await producer.send(TOPIC, [{ key: Buffer.from('k'), value: Buffer.from(`${i}`) }])
    }
    const large = [{ value: Buffer.alloc(TOO_LARGE_BYTES) }]
    await assert.rejects(producer.send(TOPIC, large), /MESSAGE_TOO_LARGE|10/)
    member = new GroupMember(client, { group: 'readers', topics: [TOPIC] })
    const consumer = new Fetcher(client, { startAt: 'earliest' })
    await consumer.assign(await member.join())
    for (let read = 0; read < SENDS; read += (await consumer.poll()).length);
    await member.commit(consumer.positions())
    const passer = connect()
    await passer.controller()
    await passer.close()

    const ports = plans.map(({ httpPort }) => httpPort)
    const families = await withStuckGroups(client.options.bootstrap, async () => {
      const stuck = { isRebalancing: true, acquired: HELD_RECORDS, archiving: 1, blocked: 1 }
      await expectState(ports, stuck)
      return shown(ports)
    })
    await expectState(ports, { isRebalancing: false, acquired: 0, archiving: 0, blocked: 0 })
    // Kill a node to cause inter-node RPC errors.
    process.kill(lastPid, 'SIGKILL')
    const wanted = listed().filter((family) => !family.startsWith(OF_CERTIFICATES))
    assert.ok(wanted.length > 100)
    const lasting = wanted.filter(
      (family) =>
        ![OF_FINDINGS, OF_NEW_GROUPS, OF_OUTAGES, OF_DEMOTIONS, OF_LINKS].includes(family) &&
        !family.startsWith(OF_MIRRORS),
    )
    const missing = () => lasting.filter((family) => !families.has(family))
    await until('all families', async () => {
      for (const family of await shown(ports.slice(0, -1))) families.add(family)
      return missing().length === 0
    }).catch((error: unknown) => assert.deepEqual(missing(), [], String(error)))
    const more = [...families].filter((family) => !wanted.includes(family))
    assert.deepEqual(more, [], 'exported, but not in docs/reference/metrics.md')
  })
})
