/** Compares the responses to AlterReplicaLogDirs on a broker that has one log directory. */
import { alterReplicaLogDirs } from '../../../base/wire/messages/34-alter-replica-log-dirs.ts'
import { describeLogDirs } from '../../../base/wire/messages/35-describe-log-dirs.ts'
import { type Side, versionsOf } from './side.ts'

const TOPIC = 'moved-topic'

export async function movingReplicas(side: Side): Promise<void> {
  await side.makeTopics([{ name: TOPIC }])
  const { results } = await side.probe(describeLogDirs, { topics: [] })
  const current = results[0]!.logDir
  const cases: Record<string, readonly [path: string, topic: string, partitions: number[]]> = {
    'the current directory': [current, TOPIC, [0]],
    'an unknown directory': [`${current}-other`, TOPIC, [0]],
    'a relative path': ['data', TOPIC, [0]],
    'no path': ['', TOPIC, [0]],
    'an unknown topic': [current, 'nope', [0]],
    'an unknown partition': [current, TOPIC, [-1, 7]],
    'a long topic name': [current, 'x'.repeat(250), [0]],
    'a partition twice': [current, TOPIC, [0, 0]],
    'no partitions': [current, TOPIC, []],
  }
  for (const at of versionsOf(alterReplicaLogDirs)) {
    for (const [label, [path, name, partitions]] of Object.entries(cases)) {
      await side.ask(label, at, { dirs: [{ path, topics: [{ name, partitions }] }] })
    }
    await side.ask('no directories', at, { dirs: [] })
  }
}
