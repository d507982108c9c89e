/** The pages of docs/reference that are generated from the code. */

import { commandsPage } from './commands-page.ts'
import { configurationPage } from './configuration-page.ts'
import { eventsPage } from './events-page.ts'
import { metricsPage } from './metrics-page.ts'
import { protocolPage } from './protocol-page.ts'
import { routesPage } from './routes-page.ts'
import { typesPages } from './types-pages.ts'

/** Returns the text of each page, by its path in the repository. */
export async function generatedPages(): Promise<Map<string, string>> {
  const pages: [string, string][] = [
    ['commands.md', await commandsPage()],
    ['configuration.md', configurationPage()],
    ['http-routes.md', routesPage()],
    ['log-events.md', eventsPage()],
    ['metrics.md', metricsPage()],
    ['protocol.md', protocolPage()],
    ...typesPages(),
  ]
  return new Map(pages.map(([path, text]) => [`docs/reference/${path}`, text]))
}
