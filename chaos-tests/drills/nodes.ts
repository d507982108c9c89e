/** Incidents of one node. */
import assert from 'node:assert/strict'
import { createConnection } from 'node:net'
import { PROGRAM } from '../../base/testing/program.ts'
import type { Client } from '../../libraries/client/client.ts'
import { sleep } from '../../tools/rig/processes.ts'
import { type Monitoring, VERIFY_ADDRESS } from './monitoring.ts'
import { BOOTSTRAP, CLIENT_HOST, DISK_SIZE, end, IDS, type Site, shell } from './site.ts'
import { leaveStaleGroup, type Stage, startNodes, startTraffic } from './stage.ts'

export const NODES: Stage = {
  async prepare(site, monitoring) {
    const client = await startNodes(site)
    await startTraffic(client)
    return [
      { name: 'a healthy cluster, and commands from afar', run: () => healthy(site, monitoring) },
      { name: 'a rolling restart', run: () => rollingRestart(site, monitoring, client) },
      {
        name: 'Prometheus starts while node 1 is down',
        critical: ['NodeDown'],
        run: () => nodeDown(site, monitoring),
      },
      { name: 'a blocked client port', run: () => blockedPort(site, monitoring) },
      {
        name: 'a wrong advertised address',
        critical: ['ClientsNotServed'],
        run: () => wrongAddress(site, monitoring),
      },
      {
        name: 'a client leaks connections',
        critical: ['FileDescriptorsExhausted'],
        run: () => leak(site, monitoring),
      },
      { name: 'a node keeps crashing', run: () => crashing(site, monitoring) },
      { name: 'a wrong clock', run: () => wrongClock(site, monitoring) },
      {
        name: 'a full disk',
        critical: ['DiskFull', 'DiskFullIn4h', 'MetadataLogStalled'],
        run: () => fullDisk(site, monitoring),
      },
    ]
  },
}

async function whileVerifying(
  site: Site,
  monitoring: Monitoring,
  work: () => Promise<void>,
): Promise<void> {
  const words = `cluster verify --watch --metrics ${VERIFY_ADDRESS} -b ${BOOTSTRAP}`.split(' ')
  const verify = site.spawn('verify', [process.execPath, PROGRAM, ...words])
  const everyStep = 'sum(odradek_verify_success) == 15 and count(odradek_verify_latency_seconds)'
  await monitoring.scrapeVerify()
  await monitoring.holds(everyStep)
  await work()
  await monitoring.holds(everyStep)
  await end(verify)
  assert.equal(verify.exitCode, 0)
}

async function healthy(site: Site, monitoring: Monitoring): Promise<void> {
  await sleep(30_000)
  assert.match(await site.odradek('doctor --http 10.0.0.1:9644'), /no findings/)
  assert.match(await site.odradek('top --http 10.0.0.1:9644'), /orders/)
  assert.match(await site.odradek('debug bundle --http 10.0.0.1:9644 --file b.tgz'), /on a node/)
  assert.match(shell('tar tf b.tgz', site.directory), /metrics.txt.*findings.json/s)
  assert.doesNotMatch(await site.odradek('cluster quorum'), /down/)
  assert.equal((await fetch('http://10.0.0.1:9644/api/v1/config')).status, 403)
  assert.deepEqual(await monitoring.query('odradek_finding_seconds'), [])
}

/** The restart moves every coordinator, which must not make the alert of a group start again. */
async function rollingRestart(site: Site, monitoring: Monitoring, client: Client): Promise<void> {
  await leaveStaleGroup(site, client, 'retired')
  await site.odradek('group alter retired --config lag.max.wait.ms=20s')
  await whileVerifying(site, monitoring, async () => {
    const { activeAt, labels } = await monitoring.fires('ConsumerStale', { group: 'retired' })
    assert.ok(labels['instance'] && labels['job'])
    for (const id of IDS) await site.restart(id)
    await sleep(15_000)
    assert.equal((await monitoring.fires('ConsumerStale', { group: 'retired' })).activeAt, activeAt)
    await site.follow('GroupEmptyWithLag', { NAME: 'retired' })
    await monitoring.clears('ConsumerStale')
  })
  assert.deepEqual(await monitoring.fired('group=~"odradek-verify.*"'), [])
}

async function nodeDown(site: Site, monitoring: Monitoring): Promise<void> {
  await end(site.nodes.get(1)!, 'SIGKILL')
  await monitoring.start()
  await monitoring.notifies('NodeDown', { instance: '10.0.0.1:9644' })
  await monitoring.fires('UnderReplicated')
  assert.match(await site.follow('QuorumAtRisk'), /^1 .* down\n2 .* up\n3 .* up$/m)
  assert.doesNotMatch(JSON.stringify(monitoring.notifications), /UnderReplicated|QuorumAtRisk/)
  await site.start(1)
  await monitoring.clears('NodeDown')
}

async function blockedPort(site: Site, monitoring: Monitoring): Promise<void> {
  // A continuous check that has another route to the node must not hide the incident.
  const words = `cluster verify --watch --metrics ${VERIFY_ADDRESS} -b ${BOOTSTRAP}`.split(' ')
  const verify = site.spawn('verify', [
    'ip',
    'netns',
    'exec',
    'n1',
    process.execPath,
    PROGRAM,
    ...words,
  ])
  site.filter(2, 'ip saddr != 10.0.0.1 tcp dport 9092 drop;')
  await monitoring.notifies('LeaderWithoutClients', { broker: '2' })
  assert.equal(verify.exitCode, null)
  await end(verify)
  assert.deepEqual(await monitoring.fired('alertname="LeaderWithoutClients",broker!="2"'), [])
  assert.match(await site.follow('ClientsNotServed', {}, { on: 2 }), /connect failed on node 2/)
  await monitoring.clears('LeaderWithoutClients')
  await monitoring.holds(
    'count(rate(odradek_partition_records_in_total{topic="orders"}[15s]) > 0) == 24',
  )
  site.filter(2)
  await site.restart(2)
}

function wrongAddress(site: Site, monitoring: Monitoring): Promise<void> {
  return whileVerifying(site, monitoring, async () => {
    await site.restart(3, { settings: ['advertised.listeners=PLAINTEXT://10.0.0.3:9999'] })
    await monitoring.notifies('ClientsNotServed', { broker: '3' })
    assert.match(await site.follow('ClientsNotServed', {}, { on: 3 }), /connect failed on node 3/)
    await monitoring.clears('ClientsNotServed')
    assert.deepEqual(await monitoring.fired('alertname="ClientsNotServed",broker!="3"'), [])
    await site.restart(3)
  })
}

async function leak(site: Site, monitoring: Monitoring): Promise<void> {
  const open = (length: number) =>
    Array.from({ length }, () => createConnection(9092, '10.0.0.2').on('error', () => {}))
  const sockets = open(900)
  await sleep(3000)
  sockets.push(...open(900))
  const { annotations } = await monitoring.notifies('FdNearLimit', { instance: '10.0.0.2:9644' })
  assert.ok(annotations['summary']!.includes(CLIENT_HOST), annotations['summary'])
  assert.deepEqual(await monitoring.fired('severity="critical"'), [])
  sockets.push(...open(400))
  await monitoring.notifies('FileDescriptorsExhausted')
  const output = await site.follow('FileDescriptorsExhausted', { HOST: '10.0.0.2', PORT: '9644' })
  assert.ok(output.includes(CLIENT_HOST), output)
  for (const socket of sockets) socket.destroy()
  await monitoring.clears('FileDescriptorsExhausted')
  await monitoring.clears('FdNearLimit')
}

async function crashing(site: Site, monitoring: Monitoring): Promise<void> {
  for (let crash = 0; crash < 5; crash++) {
    await end(site.nodes.get(2)!, 'SIGKILL')
    await site.start(2)
    // Slow starts in a row would be one outage, which NodeDown reports.
    await sleep(10_000)
  }
  await monitoring.notifies('NodeCrashing', { broker: '2' })
  await site.restart(2)
  await monitoring.clears('NodeCrashing')
}

async function wrongClock(site: Site, monitoring: Monitoring): Promise<void> {
  const ahead = site.write('ahead.cjs', 'const { now } = Date; Date.now = () => now() + 120_000')
  await site.restart(1, { program: ['--require', ahead, PROGRAM] })
  await monitoring.notifies('ClockOff', { broker: '1' })
  await site.restart(1)
  await monitoring.clears('ClockOff')
}

async function fullDisk(site: Site, monitoring: Monitoring): Promise<void> {
  const usedKiB = Number(shell('df -k --output=used . | tail -n 1', site.diskOf(3)))
  site.resizeDisk(3, `${usedKiB + 2000}k`)
  shell('! cat /dev/zero >ballast', site.diskOf(3))
  await monitoring.notifies('DiskFull', { instance: '10.0.0.3:9644' })
  await sleep(60_000)
  await site.follow('DiskFull')
  site.resizeDisk(3, DISK_SIZE)
  await monitoring.clears('DiskFull')
  await site.untilReady(3)
  assert.deepEqual(await monitoring.fired('alertname="IsrFlapping"'), [])
}
