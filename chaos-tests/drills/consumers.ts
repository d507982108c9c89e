/**
 * The consumer programs in `drivers/`. Each takes the bootstrap addresses as its argument, and
 * reads lines of `MODE NAME`, where NAME is both a group and its topic:
 *
 * - `read` consumes with read_committed, and never gets past a record with the value `poison`.
 * - `slow` takes longer for each record than the group allows.
 * - `stop` closes the consumer.
 */
import { join } from 'node:path'
import { prepareKafkaLibs, preparePython } from '../../tools/rig/toolchains.ts'
import { ROOT } from './site.ts'

const DRIVERS = 'chaos-tests/drills/drivers'

export async function consumerCommands(): Promise<
  Record<'java' | 'librdkafka' | 'kafkajs', string[]>
> {
  const flags = ['-Xmx256M', '-XX:TieredStopAtLevel=1', '-cp', join(await prepareKafkaLibs(), '*')]
  return {
    java: ['java', ...flags, join(ROOT, DRIVERS, 'Consumers.java')],
    librdkafka: [await preparePython(), join(ROOT, DRIVERS, 'consumers.py')],
    kafkajs: [process.execPath, join(ROOT, DRIVERS, 'kafkajs.ts')],
  }
}
