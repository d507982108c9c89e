/** Starts a dedicated server with a plaintext listener and a TLS listener. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { prepareSecurity } from '../../../cli/dev/dev-security.ts'
import { freePorts, prepareServer, type ServerOptions } from '../../rig/processes.ts'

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
