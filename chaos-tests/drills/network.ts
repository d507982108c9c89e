/** Faults of the network between the nodes. Clients and Prometheus still reach every node. */
import assert from 'node:assert/strict'
import { sleep } from '../../tools/rig/processes.ts'
import type { Monitoring } from './monitoring.ts'
import { CLIENT_HOST, IDS, type Site } from './site.ts'
import { type Stage, startNodes, startTraffic } from './stage.ts'

const FROM_PEERS = `iif eth0 ip saddr != ${CLIENT_HOST}`

export const NETWORK: Stage = {
  async prepare(site, monitoring) {
    await startTraffic(await startNodes(site))
    const linkDown = (id: number, rules: string, link: Link) => () =>
      failLink(site, monitoring, id, rules, link)
    return [
      {
        name: 'one direction is refused',
        run: linkDown(2, 'ip saddr 10.0.0.1 tcp dport 9093 reject with tcp reset;', {
          from: '1',
          to: '2',
          cause: 'refused',
        }),
      },
      {
        name: 'a link is cut',
        run: linkDown(3, 'ip saddr 10.0.0.2 drop;', { from: '2', to: '3', cause: 'timeout' }),
      },
      {
        name: 'a node is cut off',
        critical: ['MetadataLogStalled'],
        run: linkDown(1, `${FROM_PEERS} drop;`, { from: '1', to: '3', cause: 'timeout' }),
      },
      {
        name: 'a node drops large packets',
        critical: ['MetadataLogStalled'],
        run: () => largePackets(site, monitoring),
      },
      { name: 'a node keeps pausing', run: () => pauses(site, monitoring) },
    ]
  },
}

type Link = Readonly<Record<'from' | 'to' | 'cause', string>>

async function repair(site: Site, id: number): Promise<void> {
  site.filter(id)
  for (const one of IDS) await site.untilReady(one)
}

async function failLink(
  site: Site,
  monitoring: Monitoring,
  id: number,
  rules: string,
  link: Link,
): Promise<void> {
  site.filter(id, rules)
  await monitoring.notifies('LinkDown', link)
  assert.match(
    await site.follow('LinkDown'),
    RegExp(`Node ${link.from} cannot connect to node ${link.to}`),
  )
  // One end of the link is demoted or fenced, so it cannot be checked. The other nodes pass.
  const report = await site.odradek('cluster verify --timeout 20s', { codes: [7] })
  assert.match(
    String(report.match(/(?<=failed on node )\d/g)),
    RegExp(`^[${link.from}${link.to}]$`),
    report,
  )
  await repair(site, id)
  await monitoring.clears('LinkDown')
}

async function largePackets(site: Site, monitoring: Monitoring): Promise<void> {
  site.filter(2, `${FROM_PEERS} meta length > 1000 drop;`)
  const named = (label: string) =>
    `ALERTS{alertstate="firing",alertname=~"SlowNode|LinkDown",${label}="2"}`
  const naming = ['broker', 'from', 'to'].map(named).join(' or ')
  await monitoring.holds(naming)
  await sleep(60_000)
  assert.match(await site.follow('SlowNode'), /(slow-node|link-down): node-(\d-to-)?2/)
  await repair(site, 2)
  await monitoring.holds(`absent(${naming})`)
}

async function pauses(site: Site, monitoring: Monitoring): Promise<void> {
  for (let round = 0; round < 4; round++) {
    site.nodes.get(3)!.kill('SIGSTOP')
    await sleep(11_000)
    site.nodes.get(3)!.kill('SIGCONT')
    await sleep(5000)
    await site.untilReady(3)
  }
  await monitoring.fires('IsrFlapping', { broker: '3' })
  monitoring.timeoutMs = 720_000
  await monitoring.clears('IsrFlapping')
}
