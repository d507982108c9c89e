/** The rules of this release with the nodes of the previous one, and the other way round. */
import assert from 'node:assert/strict'
import { PREVIOUS_RELEASE } from '../../tools/rig/releases.ts'
import { prepareRelease } from '../../tools/rig/toolchains.ts'
import { end, IDS, ROOT, shell } from './site.ts'
import { leaveStaleGroup, type Stage, startNodes, startTraffic } from './stage.ts'

const COMMIT = PREVIOUS_RELEASE.commit

export const previousProgram = (): Promise<string> => prepareRelease(COMMIT)

export const UPGRADE: Stage = {
  async prepare(site, monitoring) {
    const client = await startNodes(site, { program: [await previousProgram()] })
    await startTraffic(client)
    await leaveStaleGroup(site, client, 'retired')
    monitoring.timeoutMs = 480_000
    const stale = () => monitoring.fires('ConsumerStale', { group: 'retired' })
    return [
      {
        name: 'new rules during a rolling upgrade',
        async run() {
          const { activeAt } = await stale()
          for (const id of IDS) {
            await site.restart(id)
            for (const on of [1, 3])
              assert.doesNotMatch(
                await site.odradek('doctor --http 127.0.0.1:9644', { on }),
                /does not respond/,
              )
          }
          await monitoring.holds(
            'odradek_finding_seconds{kind="consumer-stale",resource="retired"}',
          )
          assert.equal((await stale()).activeAt, activeAt)
        },
      },
      {
        name: 'old rules with new nodes',
        critical: ['NodeDown'],
        async run() {
          await monitoring.start(shell(`git show ${COMMIT}:deploy/prometheus/alerts.yml`, ROOT))
          await stale()
          await end(site.nodes.get(2)!, 'SIGKILL')
          for (const name of ['NodeDown', 'UnderReplicated']) await monitoring.fires(name)
          await site.start(2)
          for (const name of ['NodeDown', 'UnderReplicated']) await monitoring.clears(name)
        },
      },
    ]
  },
}
