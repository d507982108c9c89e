/** Changes an installed chart: upgrades, failures during them, resizes and a recovery. */
import assert from 'node:assert/strict'
import { chmodSync } from 'node:fs'
import { sleep } from '../rig/processes.ts'
import { HelmRelease } from './helm-release.ts'
import { Load } from './load.ts'
import type { Report } from './report.ts'
import { must } from './tools.ts'

/** Long enough for the operator to take several steps, if it were to take any. */
const OBSERVE_MS = 15_000
const HEALTHY = 'cluster health --exit-when-healthy'

const CHANGES: Readonly<Record<string, (release: HelmRelease) => Promise<string | undefined>>> = {
  'one node grows to three voters': growsQuorum,
  "the console accepts the Services' names and http.hosts": acceptsHosts,
  'a topic with one replica holds a rollout back': waitsForSingleReplica,
  'an upgrade with a pod down stops no other pod': upgradesWithPodDown,
  'a failure in the middle of a rollout pauses it': pausesRollout,
  'invalid changes are rejected with instructions': rejectsChanges,
  'volumes are expanded': expandsVolumes,
  'a node is added and removed': resizes,
  'the quorum is recovered after the loss of two volumes': recovers,
}

export function checkSecondDay(report: Report): Promise<void> {
  return HelmRelease.use('changes', async (release) => {
    for (const [title, change] of Object.entries(CHANGES)) {
      // Each change starts from the result of the previous one.
      if (!(await report.check(`kubernetes: ${title}`, () => change(release)))) return
    }
  })
}

async function votersOf(release: HelmRelease): Promise<number[]> {
  const rows: { node: number; role: string }[] = JSON.parse(
    await release.odradek('cluster quorum -o json'),
  )
  return rows.flatMap(({ node, role }) => (role === 'observer' ? [] : [node])).sort()
}

async function replicaCountsOf(release: HelmRelease): Promise<number[]> {
  const rows: { replicas: number }[] = JSON.parse(await release.odradek('node status -o json'))
  return rows.map(({ replicas }) => replicas)
}

async function growsQuorum(release: HelmRelease): Promise<undefined> {
  await release.install('insecure=true,nodes=1,config.http\\.hosts=console.example.com')
  await release.odradek('produce single hello')
  await release.odradek('consume single --from-beginning --exit --group readers')
  await release.upgrade('nodes=3', '')
  // The first node needs a restart for its new settings, and has the only replica of the topic.
  await release.operatorLogs(/odradek-0 must keep running.*Topics: single/)
  await release.odradek('cluster rebalance --replication-factor 3 --yes', 1)
  await release.kubectl('rollout status deployment/odradek-operator --timeout=300s')
  assert.deepEqual(await votersOf(release), [1, 2, 3])
  assert.match(await release.odradek('topic describe __consumer_offsets'), /\d,\d,\d/)
  await release.odradek('topic create kept --partitions 6')
  await release.odradek('produce kept hello')
}

async function acceptsHosts(release: HelmRelease): Promise<undefined> {
  const service = `odradek.${release.namespace}.svc`
  const statusOf = (host: string) => {
    const url = `http://${service}:9644/api/v1/cluster`
    return must('curl', ['-so/dev/null', '-w%{http_code}', `-HHost: ${host}`, url])
  }
  const names = ['odradek', 'odradek-nodes', service, `${service}.cluster.local`]
  for (const host of [...names, 'console.example.com'])
    assert.equal(await statusOf(host), '200', host)
  assert.equal(await statusOf('other.example.com'), '421')
}

async function waitsForSingleReplica(release: HelmRelease): Promise<undefined> {
  const before = await release.podIds()
  await release.odradek('topic create lone --replicas 1')
  await release.upgrade('podAnnotations.change=lone', '')
  await release.operatorLogs(/must keep running.*Topics: lone/)
  await release.odradek('topic delete lone --yes')
  await release.allReplaced(before)
}

/** Makes a node fail at every start, and kills it. Returns a function that repairs it. */
async function breakNode(release: HelmRelease, pod: number): Promise<() => Promise<void>> {
  const volume = await release.kubectl(`get pvc data-odradek-${pod} -o jsonpath={.spec.volumeName}`)
  const path = `${await release.kubectl(`get pv ${volume} -o jsonpath={.spec.local.path}`)}/data`
  // During a rollout, the pod is absent between its deletion and its replacement.
  const deletion = `delete pod odradek-${pod} --ignore-not-found`
  await release.kubectl(`${deletion} --grace-period=1 --wait=false`)
  chmodSync(path, 0)
  return async () => {
    chmodSync(path, 0o770)
    await release.kubectl(deletion)
  }
}

/** Runs `work` while clients produce and consume, and expects none of them to notice. */
async function underLoad(release: HelmRelease, topic: string, work: () => Promise<void>) {
  const load = new Load(
    [0, 1, 2].map((k) => `${release.hostOf(k)}:9092`),
    topic,
  )
  await load.start()
  let result: Awaited<ReturnType<Load['stop']>>
  try {
    await work()
  } finally {
    result = await load.stop()
  }
  const { sent, failures, lost, doubled, longestSendMs } = result
  assert.deepEqual({ failures, lost, doubled }, { failures: [], lost: 0, doubled: 0 })
  assert.ok(sent > 0)
  return `${sent} records, longest send ${longestSendMs} ms`
}

function upgradesWithPodDown(release: HelmRelease): Promise<string> {
  return underLoad(release, 'pod-down', async () => {
    const before = await release.podIds()
    const repair = await breakNode(release, 0)
    await release.upgrade('podAnnotations.change=down', '')
    await release.operatorLogs(/not ready: odradek-0/)
    await sleep(OBSERVE_MS)
    assert.deepEqual((await release.podIds()).slice(-2), before.slice(-2))
    await repair()
    await release.allReplaced(before)
  })
}

function pausesRollout(release: HelmRelease): Promise<string> {
  return underLoad(release, 'mid-rollout', async () => {
    const before = await release.podIds()
    await release.upgrade('podAnnotations.change=middle', '')
    let replaced = -1
    await release.until('a pod is replaced', async () => {
      const ids = await release.podIds()
      replaced = before.findIndex((id) => !ids.includes(id))
      return replaced >= 0
    })
    const repair = await breakNode(release, replaced)
    await sleep(OBSERVE_MS)
    assert.equal((await release.podIds()).filter((id) => before.includes(id)).length, 2)
    await repair()
    await release.allReplaced(before)
  })
}

async function rejectsChanges(release: HelmRelease): Promise<undefined> {
  await release.expectRejected('config.log\\.retention\\.hour=1', /did you mean/)
  await release.expectRejected('insecure=false', /Set insecure=true/)
  await release.expectRejected('storage.size=1Gi', /cannot shrink.*--cascade=orphan/)
  await release.expectRejected('storage.className=fast', /--cascade=orphan/)
  await release.expectRejected('nodes=2', /cannot lower nodes/)
  await release.odradek(HEALTHY)
  assert.deepEqual(await votersOf(release), [1, 2, 3])
}

async function expandsVolumes(release: HelmRelease): Promise<undefined> {
  const allow = (isAllowed: boolean) =>
    release.kubectl(`patch storageclass local -p {"allowVolumeExpansion":${isAllowed}}`)
  await allow(false)
  await release
    .expectRejected('storage.size=20Gi', /cannot expand.*--cascade=orphan/)
    .finally(() => allow(true))
  await release.upgrade('storage.size=20Gi')
  const sizes = await release.kubectl('get pvc -o jsonpath={..spec.resources.requests.storage}')
  assert.equal(sizes, '20Gi 20Gi 20Gi')
}

function resizes(release: HelmRelease): Promise<string> {
  return underLoad(release, 'resize', async () => {
    const before = await release.podIds()
    // The second round starts the node with the volume that the first one left behind.
    for (let round = 0; round < 2; round++) {
      await release.upgrade('nodes=4')
      assert.ok((await replicaCountsOf(release))[3]! > 0)
      await release.upgrade('nodes=3')
      assert.equal((await replicaCountsOf(release)).length, 3)
      await release.odradek('cluster health')
    }
    assert.deepEqual(await release.podIds(), before)
  })
}

async function recovers(release: HelmRelease): Promise<undefined> {
  await release.upgrade('maintenance=true')
  await release.kubectl('delete pvc data-odradek-1 data-odradek-2 --wait=false')
  await release.kubectl('delete pod odradek-1 odradek-2')
  await release.odradek('cluster recover /etc/odradek/server.properties --accept-loss')
  await release.upgrade('maintenance=false')
  assert.deepEqual(await votersOf(release), [1, 2, 3])
  await release.odradek(HEALTHY)
  await release.expectKept()
}
