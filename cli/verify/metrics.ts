/** The metrics of `odradek cluster verify --watch`, and the server from which they are scraped. */
import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import { type Address, hostPort } from '../../base/address.ts'
import { messageOf, UserError } from '../../base/errors.ts'
import type { MetricFamily } from '../../base/metrics.ts'
import { realClock } from '../../base/real/clock.ts'
import { CONTENT_TYPES, PrometheusMetrics } from '../../base/real/exposition.ts'
import type { Round } from './report.ts'

const CONNECTIONS_MAX = 64

export function verifyFamilies(latest: () => Round | undefined): MetricFamily[] {
  return [
    {
      name: 'odradek_verify_success',
      type: 'gauge',
      help:
        '1 if a step succeeded in the last round and 0 if it failed, by broker and step. A step ' +
        'that concerns the whole cluster has no broker, and a skipped step has no series.',
      collect(emit) {
        const { nodes = [], problems = [] } = latest() ?? {}
        const passed = nodes.flatMap(({ node, latenciesMs }) =>
          Object.keys(latenciesMs).map((step) => ({ node, step, value: 1 })),
        )
        const all = [...passed, ...problems.map(({ node, step }) => ({ node, step, value: 0 }))]
        const distinct = new Map(all.map((one) => [`${one.node} ${one.step}`, one]))
        for (const { node, step, value } of distinct.values()) {
          emit({ ...(node !== null && { broker: String(node) }), step }, value)
        }
      },
    },
    {
      name: 'odradek_verify_latency_seconds',
      type: 'gauge',
      help: 'Duration of each step that succeeded in the last round, by broker and step.',
      collect(emit) {
        for (const { node, latenciesMs } of latest()?.nodes ?? []) {
          for (const [step, ms] of Object.entries(latenciesMs)) {
            emit({ broker: String(node), step }, ms / 1000)
          }
        }
      },
    },
  ]
}

/** Throws UserError if the address cannot be used. */
export async function serveMetrics(
  address: Address,
  latest: () => Round | undefined,
): Promise<Server> {
  const metrics = new PrometheusMetrics(realClock, { hasProcess: false })
  for (const family of verifyFamilies(latest)) metrics.register(family)
  const server = createServer((request, response) => {
    if (request.url?.split('?')[0] !== '/metrics') return void response.writeHead(404).end()
    response.setHeader('content-type', CONTENT_TYPES.prometheus)
    void metrics.render('prometheus').then((pieces) => response.end(Buffer.concat(pieces)))
  })
  server.maxConnections = CONNECTIONS_MAX
  await once(server.listen(address.port, address.host || undefined), 'listening').catch((error) => {
    throw new UserError(`cannot serve --metrics at ${hostPort(address)}: ${messageOf(error)}`)
  })
  return server
}
