/** The routes that Prometheus scrapes. */
import { CONTENT_TYPES, PrometheusMetrics } from '../base/real/exposition.ts'
import type { World } from '../base/world.ts'
import { ALLOW_ALL, type ClientPermissions } from '../kafka/client-permissions.ts'
import { FAMILIES, registerFamilies } from '../node/metrics/all.ts'
import { KAFKA_FAMILIES } from '../node/metrics/kafka.ts'
import { Source } from '../node/metrics/source.ts'
import { visibleSeries } from '../node/metrics/visible-series.ts'
import type { Node } from '../node/node.ts'
import type { Document } from './server/handlers.ts'

const WARN_EVERY_MS = 3_600_000

interface Scraper {
  readonly principal: string
  readonly permissions: ClientPermissions
}

export type Scrape = (
  request: { readonly accept?: string | undefined },
  scraper: Scraper,
) => Promise<Document>

/** `shared` is the registry that other components use too. The node's families are added to it. */
export function scrapeHandlers(
  node: Node,
  world: World,
  shared: PrometheusMetrics,
): Record<'metrics' | 'kafkaMetrics', Scrape> {
  const { clock, logger } = world
  const source = new Source(node, world)
  const kafka = new PrometheusMetrics(clock, { hasProcess: false })
  registerFamilies(shared, FAMILIES, source)
  registerFamilies(kafka, KAFKA_FAMILIES, source)
  let nextWarningMs = Number.NEGATIVE_INFINITY
  const scrapeOf =
    (registry: PrometheusMetrics): Scrape =>
    async ({ accept = '' }, { principal, permissions }) => {
      const isOpen = accept.includes('application/openmetrics-text')
      const exposition = isOpen ? 'openmetrics' : 'prometheus'
      const type = CONTENT_TYPES[exposition]
      await source.refresh()
      const rendered = await registry.render(exposition)
      if (permissions === ALLOW_ALL) return { type, pieces: rendered }
      const { pieces, hidden } = await visibleSeries(rendered, permissions, clock)
      // Alerts on missing series never fire, so tell the operator about them.
      if (hidden > 0 && clock.monotonicMs() >= nextWarningMs) {
        nextWarningMs = clock.monotonicMs() + WARN_EVERY_MS
        logger.warn('Omitted the metrics of topics and groups that the user may not describe', {
          event: 'http.metrics_omitted',
          principal,
          series: hidden,
        })
      }
      return { type, pieces }
    }
  return { metrics: scrapeOf(shared), kafkaMetrics: scrapeOf(kafka) }
}
