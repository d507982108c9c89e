/** Generates docs/reference/http-routes.md from the route table. */
import { ROUTES, type Route, urlPathOf } from '../../http/api/routes.ts'
import { generatedFrom, table } from './markdown.ts'

export function routesPage(): string {
  const routes: Route[] = Object.values(ROUTES)
  const tableOf = (isLocal: boolean) => {
    const rows = routes
      .filter((route) => (route.isLocal === true || route.scope !== undefined) === isLocal)
      .sort((a, b) => Number(urlPathOf(a) > urlPathOf(b)) - Number(urlPathOf(a) < urlPathOf(b)))
      .map((route) => [route.method, `\`${urlPathOf(route)}\``, route.summary])
    return table(['Method', 'Path', 'Purpose'], rows)
  }
  return `# HTTP routes

This page lists the routes of the [HTTP API](http-api.md). \`/api/v1/openapi.json\` describes their
fields. ${generatedFrom('http/api/routes.ts')}

## The cluster

Every node responds to these routes for the whole cluster.

${tableOf(false)}

## One node

These routes concern only the node that serves them. They ignore the query string, and their offsets
are numbers.

${tableOf(true)}
`
}
