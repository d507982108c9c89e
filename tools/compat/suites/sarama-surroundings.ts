/**
 * Fakes the environment of sarama's functional tests with one HTTP server. It implements the part
 * of Toxiproxy's API that they use, and backs a fake `docker` command that supports `compose
 * stop|start|logs kafka-N`.
 */
import { chmod, writeFile } from 'node:fs/promises'
import { createServer, type IncomingMessage, type Server } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { Link } from '../../rig/link.ts'
import type { ServerProcess } from '../../rig/processes.ts'

const LOG_LINES = 10_000

/** Parses a request path. Both `kafka3` and `kafka-3` mean the third node. */
const ROUTE = /^\/(\w+)(?:\/kafka-?(\d+))?(\/toxics)?$/

interface Toxic {
  readonly type: string
  readonly attributes: { readonly latency?: number }
}

export class SaramaSurroundings {
  readonly #servers: readonly ServerProcess[]
  readonly #links: readonly Link[]
  readonly #http: Server

  private constructor(servers: readonly ServerProcess[], links: readonly Link[]) {
    this.#servers = servers
    this.#links = links
    this.#http = createServer((request, response) => {
      this.#answer(request).then(
        (body) => response.writeHead(body === '' ? 204 : 200).end(body),
        (error: unknown) => response.writeHead(500).end(String(error)),
      )
    })
  }

  /** Proxies node k on `ports[k]`, and writes the fake `docker` command to `directory`. */
  static async open(
    servers: readonly ServerProcess[],
    ports: readonly number[],
    directory: string,
  ): Promise<SaramaSurroundings> {
    const links = await Promise.all(servers.map((one, at) => Link.open(one.ports.kafka, ports[at])))
    const around = new SaramaSurroundings(servers, links)
    await new Promise<void>((resolve) => around.#http.listen(0, '127.0.0.1', resolve))
    const docker = join(directory, 'docker')
    await writeFile(docker, dockerScript(around.address))
    await chmod(docker, 0o755)
    return around
  }

  get address(): string {
    const address = this.#http.address()
    if (address === null || typeof address === 'string') throw new Error('not listening')
    return `http://127.0.0.1:${address.port}`
  }

  async close(): Promise<void> {
    this.#http.closeAllConnections()
    await new Promise((resolve) => this.#http.close(resolve))
    await Promise.all(this.#links.map((link) => link.close()))
  }

  async #answer(request: IncomingMessage): Promise<string> {
    const [, word, node, toxics] = ROUTE.exec(request.url ?? '') ?? []
    if (word === 'reset') {
      for (const link of this.#links) link.heal()
      return ''
    }
    const link = this.#links[Number(node) - 1]
    const server = this.#servers[Number(node) - 1]
    if (link === undefined || server === undefined) throw new Error(`unknown: ${request.url}`)
    if (word === 'stop') await server.stop()
    if (word === 'start' && !server.isRunning) await server.start()
    if (word === 'logs') return `${server.logTail(LOG_LINES)}\n`
    if (word !== 'proxies') return ''
    const body = await text(request)
    if (toxics !== undefined) poison(link, JSON.parse(body) as Toxic)
    else if (body !== '')
      link.set({ isRefused: !(JSON.parse(body) as { enabled: boolean }).enabled })
    return JSON.stringify({ name: `kafka${node}`, enabled: !link.faults.isRefused })
  }
}

function poison(link: Link, { type, attributes }: Toxic): void {
  if (type === 'reset_peer') link.set({ isRefused: true })
  else if (type === 'latency') link.set({ delayMs: attributes.latency ?? 0 })
  else throw new Error(`unknown toxic: ${type}`)
}

/** The script forwards the argument after `compose`, and the last one, which names the node. */
function dockerScript(address: string): string {
  const ask = `fetch(process.argv[1]).then(async (answer) => {
  process.stdout.write(await answer.text())
  process.exitCode = answer.ok ? 0 : 1
})`
  return `#!/bin/sh
word=$2
for node; do :; done
exec '${process.execPath}' -e '${ask}' "${address}/$word/$node"
`
}
