/** Runs franz-go's tests from a test binary of its kgo or kadm package (`go test -c`). */
import { join } from 'node:path'
import { plain, type Suite, type TestOutcome } from './suite.ts'

const LINE = /^\s*--- (PASS|FAIL|SKIP): (\S+) \(/

export const franzGoSuite: Suite = {
  name: 'franz-go',
  properties: {
    'num.partitions': '4',
    'min.insync.replicas': '1',
    // As in franz-go's CI, because TestShareGroupETL can release a record five times.
    'group.share.delivery.count.limit': '10',
  },
  limitMs: 15 * 60_000,
  exclusions: [{ reason: 'SCRAM', match: /Scram|SCRAM/ }],
  command({ checkout, bootstrap, filter }) {
    return {
      command: join(checkout, 'kgo.test'),
      commandArguments: ['-test.v', '-test.timeout=14m', `-test.run=${filter ?? '.'}`],
      cwd: checkout,
      environment: {
        KGO_SEEDS: bootstrap.join(','),
        KGO_TEST_RF: `${Math.min(3, bootstrap.length)}`,
        KGO_TEST_RECORDS: process.env['KGO_TEST_RECORDS'] ?? '20000',
      },
    }
  },
  read: readGoTests,
}

/** Parses the output of a Go test binary run with `-test.v`. */
export function readGoTests(report: string): TestOutcome[] {
  const lines = report.split('\n')
  return lines.flatMap((line, at): TestOutcome[] => {
    const [, word, name] = LINE.exec(line) ?? []
    if (word === undefined || name === undefined) return []
    const state = word === 'PASS' ? 'passed' : word === 'FAIL' ? 'failed' : 'skipped'
    // A test's output precedes its result, mixed with the output of parallel tests.
    return [{ name, state, message: plain(lines.slice(Math.max(0, at - 4), at).join(' ')) }]
  })
}
