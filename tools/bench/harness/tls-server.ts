/** Starts dedicated servers with a plaintext listener and a TLS listener. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePorts } from '../../../base/testing/free-ports.ts'
import { prepareSecurity } from '../../../cli/dev/dev-security.ts'
import { prepareServer, type ServerOptions } from '../../rig/processes.ts'
import { ServerGroup } from '../../rig/server-group.ts'

export interface Secured {
  readonly pid: number
  /** The port of the plaintext listener. */
  readonly plainPort: number
  readonly port: number
  /** Path of the CA certificate. */
  readonly authority: string
  remove(): Promise<void>
}

export async function startSecured(options: ServerOptions): Promise<Secured> {
  const folder = mkdtempSync(join(tmpdir(), 'odradek-secured-'))
  const { authority } = prepareSecurity(folder, [1])
  const [kafka, controller, http, port] = await freePorts(4)
  const clients = `PLAINTEXT://127.0.0.1:${kafka},TLS://127.0.0.1:${port}`
  const server = await prepareServer({
    ...options,
    ports: { kafka: kafka!, controller: controller!, http: http! },
    properties: {
      ...options.properties,
      'ssl.keystore.type': 'PEM',
      'ssl.keystore.location': join(folder, 'security', 'node-1.pem'),
      listeners: `${clients},CONTROLLER://127.0.0.1:${controller}`,
      'advertised.listeners': clients,
      'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,TLS:SSL,CONTROLLER:PLAINTEXT',
    },
  })
  const remove = async () => {
    await server.remove()
    rmSync(folder, { recursive: true, force: true })
  }
  try {
    await server.start()
  } catch (error) {
    await remove()
    throw error
  }
  return { pid: server.pid, plainPort: kafka!, port: port!, authority, remove }
}

/** The SASL_SSL listener of a cluster's first node, and the path of the CA certificate. */
export const SCRAM_LISTENERS = new WeakMap<ServerGroup, { address: string; authority: string }>()

/** Starts three nodes that also listen for TLS with SCRAM. They replicate in plaintext. */
export async function startWithScram(options: ServerOptions): Promise<ServerGroup> {
  const folder = mkdtempSync(join(tmpdir(), 'odradek-secured-'))
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }))
  const { authority } = prepareSecurity(folder, [1])
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const group = await ServerGroup.start({
    ...options,
    count: 3,
    propertiesOf: (at, { kafka, controller }) => {
      const clients = `PLAINTEXT://127.0.0.1:${kafka},SCRAM://${addresses[at]}`
      return {
        'ssl.keystore.type': 'PEM',
        'ssl.keystore.location': join(folder, 'security', 'node-1.pem'),
        'sasl.enabled.mechanisms': 'SCRAM-SHA-512',
        'listener.name.scram.scram-sha-512.sasl.jaas.config':
          'org.apache.kafka.common.security.scram.ScramLoginModule required;',
        listeners: `${clients},CONTROLLER://127.0.0.1:${controller}`,
        'advertised.listeners': clients,
        'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,SCRAM:SASL_SSL,CONTROLLER:PLAINTEXT',
      }
    },
  })
  SCRAM_LISTENERS.set(group, { address: addresses[0]!, authority })
  return group
}
