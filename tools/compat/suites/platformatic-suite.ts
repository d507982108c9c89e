/**
 * Runs @platformatic/kafka's suite with Node's test runner. It needs a three-node cluster and a
 * standalone node, on the ports in its test helpers.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { readJunit, type Suite } from './suite.ts'

export const platformaticSuite: Suite = {
  name: 'platformatic',
  ports: [9011, 9012, 9013],
  singlePort: 9001,
  // The suite's containers use Kafka's default.
  properties: { 'default.replication.factor': '1' },
  limitMs: 15 * 60_000,
  exclusions: [
    { reason: 'ACLs', match: /acls/i },
    { reason: 'SASL', match: /sasl|scram|credential provider|session_lifetime|:19002/i },
    // The SASL tests in this file abort the whole file.
    { reason: 'SASL', match: /network\/connection\.test\.ts/ },
    { reason: 'quotas', match: /quota/i },
    { reason: 'a schema registry', match: /registry/i },
    { reason: 'the directories of its containers', match: /\/var\/lib\/kafka/ },
    { reason: 'needs external network access', match: /non-existent broker/ },
  ],
  command({ checkout, outDirectory, filter }) {
    const reportFile = join(outDirectory, 'junit.xml')
    const own = join(checkout, `node_modules/node-${process.platform}-${process.arch}/bin/node`)
    const patterns = ['test/*.test.ts', 'test/*/*.test.ts', 'test/*/*/*.test.ts']
    return {
      command: existsSync(own) ? own : process.execPath,
      commandArguments: [
        '--test',
        '--test-concurrency=2',
        '--test-timeout=120000',
        '--test-reporter=junit',
        `--test-reporter-destination=${reportFile}`,
        ...(filter?.split(' ') ?? patterns),
      ],
      cwd: checkout,
      environment: { KAFKA_VERSION: '8.1.0' },
      reportFile,
    }
  },
  read: readJunit,
}
