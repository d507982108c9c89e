/** Starts nodes that use TLS for clients, for replication and for their quorum. */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../../base/testing/free-ports.ts'
import { prepareSecurity } from '../../../cli/dev/dev-security.ts'
import { type ServerOptions, temporaryDirectory } from '../../rig/processes.ts'
import { ServerGroup } from '../../rig/server-group.ts'

export interface ClientAccess {
  readonly group: ServerGroup
  readonly bootstrap: string
  /** The settings that a Java client needs, each as `NAME=VALUE`. */
  readonly properties: readonly string[]
}

export interface TlsAccess extends ClientAccess {
  /** The file with the CA certificate. */
  readonly authority: string
}

/** The nodes keep their plaintext listeners, through which a benchmark creates its topics. */
export async function startWithTls(options: ServerOptions, count = 3): Promise<TlsAccess> {
  const folder = temporaryDirectory('tls')
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }))
  const { authority, clusterId } = prepareSecurity(folder, [1, 2, 3])
  const trust = { 'ssl.truststore.type': 'PEM', 'ssl.truststore.location': authority }
  const addresses = (await freePorts(count)).map((port) => `127.0.0.1:${port}`)
  const group = await ServerGroup.start({
    ...options,
    count,
    propertiesOf: (at, { kafka, controller }) => {
      const clients = `PLAINTEXT://127.0.0.1:${kafka},SSL://${addresses[at]}`
      return {
        ...trust,
        'ssl.keystore.type': 'PEM',
        'ssl.keystore.location': join(folder, 'security', `node-${at + 1}.pem`),
        listeners: `${clients},CONTROLLER://127.0.0.1:${controller}`,
        'advertised.listeners': clients,
        'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:SSL',
        // Odradek replicates on the controller listener, and its certificates name the cluster.
        ...(options.peer === 'kafka'
          ? { 'inter.broker.listener.name': 'SSL' }
          : { 'cluster.id': clusterId }),
      }
    },
  })
  const settings = Object.entries({ 'security.protocol': 'SSL', ...trust })
  return {
    group,
    authority,
    bootstrap: addresses.join(','),
    properties: settings.map((one) => one.join('=')),
  }
}
