/** The pages of docs/reference that are generated from the code. */

import { CLUSTER_FILE_SCHEMA } from '../../kafka/cluster-file/cluster-file.ts'
import { commandsPage } from './commands-page.ts'
import { configurationPage } from './configuration-page.ts'
import { eventsPage } from './events-page.ts'
import { grantsPage } from './grants-page.ts'
import { metricsPage } from './metrics-page.ts'
import { protocolPage } from './protocol-page.ts'
import { routesPage } from './routes-page.ts'
import { typesPages } from './types-pages.ts'

/** Returns the text of each page, by its path in the repository. */
export async function generatedPages(): Promise<Map<string, string>> {
  const pages: [string, string][] = [
    ['cluster-file.schema.json', `${JSON.stringify(CLUSTER_FILE_SCHEMA, null, 2)}\n`],
    ['commands.md', await commandsPage()],
    ['configuration.md', configurationPage()],
    ['grants.md', grantsPage()],
    ['http-routes.md', routesPage()],
    ['log-events.md', eventsPage()],
    ['metrics.md', metricsPage()],
    ['protocol.md', protocolPage()],
    ...typesPages(),
  ]
  return new Map(pages.map(([path, text]) => [`docs/reference/${path}`, text]))
}
