/** What a user with few ACLs is told about backups and queues. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { OPERATIONS, PATTERNS, PERMISSIONS, RESOURCES } from '../../base/security/acls.ts'
import { createAcls } from '../../kafka/api/30-create-acls.ts'
import { backupFailureRecords, HIDDEN_CAUSE } from '../../kafka/metadata/tier/backup-failure.ts'
import { listBackups } from '../../libraries/client/admin/backups.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { visible } from '../../node/health/findings/visibility.ts'
import { backupFailed } from '../../node/health/rules/node-state.ts'
import type { ApiClient } from '../testing/api-client.ts'
import { type ApiCluster, startSecuredCluster } from '../testing/api-cluster.ts'
import { startQueues } from '../testing/failed-queues.ts'

describe('http: a restricted user', () => {
  let folder: string
  let cluster: ApiCluster
  let admin: ApiClient
  let ann: ApiClient
  const clientOf = (user: string) => cluster.client({ user, password: 'secret' })

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), 'odradek-store-'))
    cluster = await startSecuredCluster(['admin', 'ann'], { 'rsm.config.storage.root': folder })
    admin = cluster.nodes[0]!.api.as('admin', 'secret')
    ann = cluster.nodes[0]!.api.as('ann', 'secret')
    const described = [
      [RESOURCES.cluster, 'kafka-cluster'],
      [RESOURCES.group, 'workers'],
      [RESOURCES.topic, 'mails'],
    ] as const
    const creations = described.map(([resourceType, resourceName]) => ({
      resourceType,
      resourceName,
      resourcePatternType: PATTERNS.literal,
      principal: 'User:ann',
      host: '*',
      operation: OPERATIONS.describe,
      permissionType: PERMISSIONS.allow,
    }))
    await clientOf('admin').request(undefined, createAcls, { creations })
  })
  after(async () => {
    await cluster.stop()
    rmSync(folder, { recursive: true, force: true })
  })

  it('learns that a backup has failed, but not which topic was the cause', async () => {
    const { node } = cluster.nodes[0]!
    const cause = 'Partition layoffs-0 has no leader that is ready'
    await node.member.controller.decide(({ image }) => {
      return { records: backupFailureRecords(image, cause), result: undefined }
    })
    assert.equal((await admin.call('backups', {})).lastError, cause)
    assert.equal((await ann.call('backups', {})).lastError, HIDDEN_CAUSE)
    assert.equal((await listBackups(remoteRequests(clientOf('ann')))).lastError, HIDDEN_CAUSE)
    const shownTo = (isAdmin: boolean) => {
      const allows = (_: string, resource: string) => isAdmin || resource === 'cluster'
      return JSON.stringify(visible([...backupFailed(1, node.quorum.image)], { allows }))
    }
    assert.match(shownTo(true), /layoffs/)
    assert.match(shownTo(false), /backup-failed/)
    assert.doesNotMatch(shownTo(false), /layoffs/)
  })

  it('sees that a queue is paused without DescribeConfigs', async () => {
    const group = 'workers'
    const nodes = [{ ...cluster.nodes[0]!, api: admin }]
    await startQueues({ ...cluster, nodes, client: () => clientOf('admin') }, group, ['mails'])
    for (const isPaused of [true, false]) {
      await admin.call('pauseQueue', { group, isPaused })
      assert.equal((await ann.call('queueJobs', { group })).isPaused, isPaused)
      assert.equal((await ann.call('queues', {})).items[0]!.isPaused, isPaused)
    }
  })
})
