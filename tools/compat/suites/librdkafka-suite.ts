/**
 * Runs librdkafka's `tests/test-runner`, without the tests that need no broker. Without a filter it
 * uses quick mode, in which most share consumer tests pass without running any of their cases.
 */
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { toolDirectory } from './kafka-tools.ts'
import type { Suite, TestOutcome } from './suite.ts'

interface Report {
  tests: Record<string, { state: string; extra: string; duration: number }>
}

/** Tests that are not run at all, because a failing test can abort others. */
const LEFT_OUT = ['0081', '0115', '0119']

export const librdkafkaSuite: Suite = {
  name: 'librdkafka',
  properties: {
    'num.partitions': '4',
    'min.insync.replicas': '1',
    'group.share.min.record.lock.duration.ms': '1000',
  },
  needsKafkaLibs: true,
  limitMs: 12 * 60_000,
  exclusions: [
    { reason: 'ACLs', match: /^(0081_admin|0109|0115|0119)/ },
    { reason: 'a build of librdkafka with OpenSSL', match: /^(0064_|0097_)/ },
  ],
  async command({ checkout, bootstrap, outDirectory, kafkaLibs, filter }) {
    const cwd = join(checkout, 'tests')
    const configuration = join(outDirectory, 'test.conf')
    const reportFile = join(outDirectory, 'report.json')
    await writeFile(configuration, `metadata.broker.list=${bootstrap.join(',')}\n`)
    return {
      command: join(cwd, 'test-runner'),
      commandArguments: [...(filter === undefined ? ['-Q'] : []), '-p4', '-L'],
      cwd,
      environment: {
        RDKAFKA_TEST_CONF: configuration,
        LD_LIBRARY_PATH: `${join(checkout, 'src')}:${join(checkout, 'src-cpp')}`,
        TEST_KAFKA_VERSION: '4.3.0',
        TEST_CONSUMER_GROUP_PROTOCOL: process.env['TEST_CONSUMER_GROUP_PROTOCOL'] ?? 'classic',
        TEST_REPORT: reportFile,
        TEST_LEVEL: '1',
        TESTS_SKIP: LEFT_OUT.join(','),
        KAFKA_PATH: await toolDirectory(outDirectory, kafkaLibs),
        BROKERS: bootstrap.join(','),
        ...(filter === undefined ? {} : { TESTS: filter }),
      },
      reportFile,
    }
  },
  read(report) {
    // The report has trailing commas, which are not valid JSON.
    const { tests } = JSON.parse(report.replaceAll(/,(\s*[}\]])/g, '$1')) as Report
    return Object.entries(tests).map(([name, { state, extra }]): TestOutcome => {
      if (state === 'PASSED') return { name, state: 'passed', message: '' }
      const isFailed = state === 'FAILED' || state === 'RUNNING'
      return { name, state: isFailed ? 'failed' : 'skipped', message: extra }
    })
  },
}
