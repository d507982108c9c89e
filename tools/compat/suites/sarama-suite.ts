/**
 * Runs sarama's compiled functional tests (`go test -c -tags functional`). They expect five nodes
 * in separate racks behind Toxiproxy, and stop some of them with `docker compose`.
 */
import { delimiter, join } from 'node:path'
import { readGoTests } from './franz-go-suite.ts'
import { SaramaSurroundings } from './sarama-surroundings.ts'
import type { Suite } from './suite.ts'

const ADVERTISED_PORTS = [29091, 29092, 29093, 29094, 29095]

export const saramaSuite: Suite = {
  name: 'sarama',
  advertisedPorts: ADVERTISED_PORTS,
  properties: {
    'auto.create.topics.enable': 'false',
    'replica.selector.class': 'org.apache.kafka.common.replica.RackAwareReplicaSelector',
  },
  propertiesOf: (at) => ({ 'broker.rack': `${at + 1}` }),
  limitMs: 15 * 60_000,
  exclusions: [{ reason: 'quotas', match: /Quotas/ }],
  async command({ checkout, servers, outDirectory, filter }) {
    if (servers.length !== ADVERTISED_PORTS.length) throw new Error('sarama wants --nodes 5')
    const around = await SaramaSurroundings.open(servers, ADVERTISED_PORTS, outDirectory)
    return {
      command: join(checkout, 'sarama.test'),
      commandArguments: [
        '-test.v',
        '-test.timeout=14m',
        // These tests start Java in a container.
        '-test.skip=TestJava',
        `-test.run=${filter ?? '.'}`,
      ],
      cwd: checkout,
      environment: {
        TOXIPROXY_ADDR: around.address,
        KAFKA_VERSION: '4.3.1',
        PATH: `${outDirectory}${delimiter}${process.env['PATH'] ?? ''}`,
      },
      close: () => around.close(),
    }
  },
  read: readGoTests,
}
