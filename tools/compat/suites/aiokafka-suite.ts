/** Runs aiokafka's pytest suite, with a plugin that replaces the container it would start. */
import { join } from 'node:path'
import { COMPAT_SOURCES } from '../../rig/toolchains.ts'
import { readJunit, type Suite } from './suite.ts'

export const aiokafkaSuite: Suite = {
  name: 'aiokafka',
  firstNodeId: 0,
  properties: { 'num.partitions': '2', 'group.min.session.timeout.ms': '1000' },
  limitMs: 15 * 60_000,
  exclusions: [
    {
      reason: 'TLS, SASL and ACLs',
      match: /sasl|ssl|gssapi|_acl|scram|Unable to connect to "\S+:1"/i,
    },
  ],
  command({ checkout, bootstrap, outDirectory, filter }) {
    const reportFile = join(outDirectory, 'pytest.xml')
    const pytest = ['-q', '-p', 'no:cacheprovider', '-p', 'aiokafka_nodes', '--tb=short']
    return {
      command: join(checkout, '.venv/bin/python'),
      commandArguments: [
        '-m',
        'pytest',
        ...pytest,
        '--timeout=120',
        // The suite treats warnings as errors, and newer pytest versions emit more of them.
        '-W',
        'default',
        // The suite reads the version from the name of the image.
        '--docker-image=node:4.3.1',
        `--junitxml=${reportFile}`,
        ...(filter ?? 'tests').split(' '),
      ],
      cwd: checkout,
      environment: {
        PYTHONPATH: join(COMPAT_SOURCES, 'suites'),
        PYTHONDONTWRITEBYTECODE: '1',
        SUITE_BOOTSTRAP: bootstrap[0]!,
      },
      reportFile,
    }
  },
  read: readJunit,
}
