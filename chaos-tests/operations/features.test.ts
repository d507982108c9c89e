/** One short pass through the features of a real cluster. The slow tier covers each in depth. */

import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { freePorts } from '../../base/testing/free-ports.ts'
import { certifiedLinks } from '../../proto/testing/certificates.ts'
import { temporaryDirectory } from '../../tools/rig/processes.ts'
import { CURRENT_FORMAT } from '../../tools/rig/releases.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'
import { contentsOf, fill, firstUserFor, runJobs, settingsFor } from '../upgrade/contents.ts'
import { registryUrlOf, serviceSettings } from '../upgrade/node.ts'
import { expectRestore, fillServices } from '../upgrade/services.ts'

describe('three real nodes', () => {
  let group: ServerGroup
  let store: string
  let first: Parameters<typeof fillServices>[0]

  before(async () => {
    store = temporaryDirectory('store')
    const ports = await freePorts(3)
    const linksOf = certifiedLinks()
    group = await ServerGroup.start({
      peer: 'odradek',
      count: 3,
      propertiesOf: (at, own) => ({
        ...linksOf(at + 1),
        ...settingsFor(CURRENT_FORMAT),
        ...firstUserFor(CURRENT_FORMAT),
        ...serviceSettings(CURRENT_FORMAT, store, { ...own, registry: ports[at]! }),
        'log.retention.check.interval.ms': '200',
        'offsets.topic.num.partitions': '3',
        'transaction.state.log.num.partitions': '3',
        'share.coordinator.state.topic.num.partitions': '3',
      }),
    })
    first = { server: group.nodes[0]!, registryUrl: registryUrlOf(ports[0]!) }
    await fill(group.bootstrap, CURRENT_FORMAT)
  })

  after(async () => {
    await group?.remove()
    rmSync(store, { recursive: true, force: true })
  })

  it('tier records that have a schema, and restore them from a backup', async () => {
    await fillServices(first)
    await expectRestore(first)
  })

  it('serve their metrics and the console', async () => {
    const headers = { authorization: `Basic ${btoa('ann:secret')}` }
    const get = async (path: string) =>
      (await fetch(`http://127.0.0.1:${first.server.ports.http}${path}`, { headers })).text()
    assert.match(await get('/metrics'), /^odradek_node_info\{.*node_id="1".* 1$/m)
    assert.match(await get('/'), /<script/)
  })

  it('keep records, transactions, groups, ACLs, quotas and jobs through a kill', async () => {
    const contents = await contentsOf(group.bootstrap, CURRENT_FORMAT)
    await group.nodes[1]!.kill()
    assert.deepEqual(await contentsOf(group.bootstrap, CURRENT_FORMAT), contents)
    assert.deepEqual(await runJobs(group.bootstrap, ['after']), ['waiting', 'after'])
  })
})
