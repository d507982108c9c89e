/** Checks the links in the docs, and that generated pages and files are up to date. */
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { planNodes } from '../../cli/dev/dev-node.ts'
import { registry } from '../../kafka/api/registry.ts'
import { loadSettings } from '../../kafka/config/load.ts'
import { CATALOGUE, type Kind, ofKind } from '../../node/health/findings/catalogue.ts'
import { VERSION } from '../../node/version.ts'
import { chartFiles } from '../deploy/chart-files.ts'
import { chartSum } from '../deploy/chart-sum.ts'
import { OLDEST_NODE } from '../test/files.ts'
import { generatedPages } from './generated-pages.ts'

const ROOT = join(import.meta.dirname, '../../')
const read = (path: string) => readFileSync(`${ROOT}${path}`, 'utf8')

const pagesBelow = (folder: string) =>
  readdirSync(`${ROOT}${folder}`, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.md'))
    .map((name) => `${folder}/${name}`)
const PAGES = [...pagesBelow('docs'), ...pagesBelow('deploy'), 'CONTRIBUTING.md']
const ROOT_PAGES = ['README.md', 'CHANGELOG.md', 'SECURITY.md', 'UPGRADING.md']

/** Returns the heading anchors of a page, as GitHub generates them. */
function anchorsOf(page: string): ReadonlySet<string> {
  const headings = [...page.matchAll(/^#+ (.+)$/gm)].map((match) => match[1]!)
  return new Set(
    headings.map((text) =>
      text
        .toLowerCase()
        .replaceAll(/[^\w\- ]/g, '')
        .replaceAll(' ', '-'),
    ),
  )
}

describe('tools/docs/pages', () => {
  it('docs/operate/runbooks.md has a runbook for each alert', () => {
    const anchors = anchorsOf(read('docs/operate/runbooks.md'))
    const urls = [...read('deploy/prometheus/alerts.yml').matchAll(/runbook_url: '.*\}(\S+)'/g)]
    const alerts = [...read('deploy/prometheus/alerts.yml').matchAll(/- alert: (\w+)/g)]
    assert.ok(alerts.length > 20)
    assert.equal(urls.length, alerts.length)
    urls.forEach(([, url], at) => {
      const alert = alerts[at]![1]!
      assert.equal(url, `docs/operate/runbooks.md#${alert.toLowerCase()}`)
      assert.ok(
        anchors.has(alert.toLowerCase()),
        `docs/operate/runbooks.md has no heading ${alert}`,
      )
    })
  })

  it('docs/operate/runbooks.md begins with the alerts that page', () => {
    const rules = read('deploy/prometheus/alerts.yml').split('- alert: ').slice(1)
    const paging = rules.filter((rule) => /^ +labels: \{severity: critical\}/m.test(rule))
    const list = read('docs/operate/runbooks.md').split('\n## ')[1]!
    assert.deepEqual(
      list.match(/(?<=\[)\w+/g)?.sort(),
      paging.map((rule) => rule.split('\n')[0]).sort(),
    )
  })

  it('the runbook of each finding exists', () => {
    const targets = Object.keys(CATALOGUE).map((kind) => ofKind(kind as Kind).runbook)
    for (const target of targets) {
      const [page, anchor] = target.split('#')
      assert.ok(anchorsOf(read(`docs/${page}`)).has(anchor!), target)
    }
  })

  it('links point to existing files and headings', () => {
    for (const page of [...PAGES, ...ROOT_PAGES]) {
      const folder = page.slice(0, page.lastIndexOf('/') + 1)
      for (const [, target] of read(page).matchAll(/\]\((?!https?:)([^)]+)\)/g)) {
        const [path, anchor] = target!.split('#')
        const file = path === '' ? page : `${folder}${path}`
        assert.ok(existsSync(`${ROOT}${file}`), `${page}: ${target}`)
        if (anchor !== undefined) assert.ok(anchorsOf(read(file)).has(anchor), `${page}: ${target}`)
      }
    }
  })

  const { files } = JSON.parse(read('package.json')) as { files: string[] }
  const isListed = (path: string) => files.some((one) => `${path}/`.startsWith(`${one}/`))
  const isPacked = (path: string) => isListed(path) && !isListed(`!${path}`)

  it('the folders in the package bring no tests with them', () => {
    const paths = ['deploy', 'docs'].flatMap((folder) =>
      readdirSync(`${ROOT}${folder}`, { recursive: true, encoding: 'utf8' }).map((name) =>
        posix.join(folder, name.replaceAll('\\', '/')),
      ),
    )
    const tests = paths.filter((path) => /\.(test|suite)\./.test(path))
    assert.deepEqual(tests.filter(isPacked), [])
  })

  it('pages in the package link to and run only files in the package', () => {
    // The README is also the repository's front page.
    const forClones = /^(CONTRIBUTING|docs\/internals\/(architecture|benchmarks))\.md$/
    for (const page of [...PAGES, ...ROOT_PAGES].filter(isPacked)) {
      const links = [...read(page).matchAll(/\]\((?!https?:)([^)#]+)/g)]
      const used = read(page).match(/\bdeploy\/[\w/.-]+/g) ?? []
      const paths = [...links.map(([, to]) => posix.join(page, '..', to!)), ...used]
      assert.deepEqual(
        paths.filter((path) => !isPacked(path) && !(page === 'README.md' && forClones.test(path))),
        [],
        page,
      )
    }
  })

  it('modules named in the docs exist', () => {
    for (const page of PAGES.filter((name) => !name.startsWith('deploy/'))) {
      for (const [, path] of read(page).matchAll(/`([\w.-]+\/[\w/.-]+\.(?:ts|cts|proto|yml))`/g)) {
        assert.ok(existsSync(`${ROOT}${path}`), `${page}: ${path}`)
      }
    }
  })

  it('generated pages match the code', async () => {
    for (const [path, text] of await generatedPages())
      assert.equal(read(path), text, `${path}: run npm run docs:write`)
  })

  it('every page is linked from an index', () => {
    const linked = PAGES.filter((page) => page.endsWith('/README.md')).flatMap((index) =>
      [...read(index).matchAll(/\]\(([^)#]+)/g)].map(([, to]) => posix.join(index, '..', to!)),
    )
    const unlisted = ['docs/README.md', 'docs/internals/README.md']
    const pages = pagesBelow('docs').filter((page) => !unlisted.includes(page))
    assert.deepEqual(
      pages.filter((page) => !linked.includes(page)),
      [],
    )
  })

  it("guides do not rely on the repository's npm start, which a user's project lacks", () => {
    const guides = ['docs/start', 'docs/build', 'docs/operate'].flatMap(pagesBelow)
    assert.deepEqual(
      guides.filter((page) => /npm\sstart/.test(read(page))),
      [],
    )
  })

  it('the pages, the chart and the client name the current version', () => {
    const named = /(?:odradek[-:]|^(?:appV|v)ersion: |clientSoftwareVersion: ')(\d+\.\d+\.\d+)/gm
    const files = [
      ...PAGES,
      'README.md',
      'deploy/helm/odradek/Chart.yaml',
      'libraries/client/connection.ts',
    ]
    const found = files.flatMap((file) =>
      [...read(file).matchAll(named)].map(([, version]) => ({ file, version })),
    )
    assert.ok(found.length > 5)
    assert.deepEqual(
      found.filter(({ version }) => version !== VERSION),
      [],
    )
  })

  it('the README names the oldest Node.js that package.json allows', () => {
    assert.ok(read('README.md').includes(`Node.js ${OLDEST_NODE} or newer`))
  })

  it('docs/start/comparison.md counts the supported APIs', () => {
    const page = read('docs/start/comparison.md')
    assert.ok(
      page.includes(`[${registry.length} APIs](../reference/protocol.md)`),
      `${registry.length} APIs`,
    )
  })

  it('the chart has current copies of the rules and dashboards', () => {
    const files = chartFiles((path) => read(`deploy/${path}`))
    for (const [path, text] of files) {
      const found = read(`deploy/helm/odradek/files/${path}`)
      assert.equal(found, text, `${path}: run node tools/deploy/write-chart.ts`)
    }
    const dashboards = readdirSync(`${ROOT}deploy/helm/odradek/files/dashboards`)
    assert.equal(dashboards.length, files.size - 1)
  })

  it('the local properties files match the nodes of odradek dev', () => {
    const plans = planNodes('.odradek', 3, 9092)
    for (const { id, kafka, cluster, httpPort, directory } of plans) {
      const path = `deploy/local/node-${id}.properties`
      const file = { path, text: read(path) }
      const settings = loadSettings({ file, environment: {}, flags: {}, profile: 'prod' })
      assert.equal(settings.nodeId, id)
      const address = ({ host, port }: { host: string; port: number }) => `${host}:${port}`
      assert.deepEqual(settings.clientListeners.map(address), [kafka])
      assert.deepEqual(settings.advertisedListeners.map(address), [kafka])
      assert.equal(address(settings.controllerListener!), cluster)
      assert.deepEqual(
        settings.voters.map(address),
        plans.map((plan) => plan.cluster),
      )
      assert.equal(settings.httpAddress?.port, httpPort)
      assert.deepEqual(settings.logDirectories, [directory])
    }
  })

  it('the plain manifests match the current chart', () => {
    const head = read('deploy/kubernetes/odradek.yaml').split('\n', 3)
    assert.match(head[0]!, /tools\/deploy\/write-manifests\.ts/)
    const sum = chartSum(`${ROOT}deploy/helm/odradek`)
    assert.equal(head[1], `# Chart ${sum}`, 'run HELM=... node tools/deploy/write-manifests.ts')
  })
})
