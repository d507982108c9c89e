/** Runs kafka-python's pytest integration tests against brokers that are already running. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { toolDirectory } from './kafka-tools.ts'
import { readJunit, type Suite } from './suite.ts'

/** The other two test files start their own brokers. */
const FILES = ['admin', 'consumer', 'producer']
  .map((name) => `test/integration/test_${name}_integration.py`)
  .join(' ')

export const kafkaPythonSuite: Suite = {
  name: 'kafka-python',
  firstNodeId: 0,
  // The suite expects brokers to allow a session timeout of one second.
  properties: { 'num.partitions': '4', 'group.min.session.timeout.ms': '1000' },
  limitMs: 12 * 60_000,
  exclusions: [
    { reason: 'ACLs', match: /_acls/ },
    {
      reason: 'brokers that the suite starts itself (SASL, TLS)',
      match: /_(sasl|ssl)_integration/,
    },
  ],
  async command({ checkout, bootstrap, outDirectory, kafkaLibs, filter }) {
    const reportFile = join(outDirectory, 'pytest.xml')
    const own = join(checkout, '.venv/bin/python')
    const pytest = ['-q', '-p', 'no:cacheprovider', '--tb=short', '--timeout=150']
    return {
      command: existsSync(own) ? own : 'python3',
      commandArguments: [
        '-m',
        'pytest',
        ...pytest,
        '--timeout-method=signal',
        `--junitxml=${reportFile}`,
        ...(filter ?? FILES).split(' '),
      ],
      cwd: checkout,
      environment: {
        KAFKA_URI: `kafka://${bootstrap[0]}`,
        KAFKA_VERSION: '4.3.0',
        // The suite only checks that this directory exists.
        KAFKA_ROOT: await toolDirectory(outDirectory, kafkaLibs),
      },
      reportFile,
    }
  },
  read: readJunit,
}
