/**
 * Builds the manual into a site with search, in dist/site. VitePress is installed there too, so
 * that it is no dependency of the package or its tests.
 */
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, posix } from 'node:path'
import { must } from '../deploy/tools.ts'
import { filesBelow, ROOT } from '../test/files.ts'

const VITEPRESS = 'vitepress@1.6.4'
const WORK = join(ROOT, 'dist/site-sources')
const SOURCES = join(WORK, 'pages')
const SITE = join(ROOT, 'dist/site')
const LINK = /(?<!!)\[([^\]]+)\]\((?!https?:|#)([^)#]+)(#[^)]*)?\)/g
const SECTIONS = ['start', 'build', 'operate', 'reference', 'internals']

const read = (path: string) => readFileSync(join(ROOT, path), 'utf8')
const targetsOf = (page: string) =>
  [...read(page).matchAll(LINK)].map(([, , path]) => posix.join(page, '..', path!))

/** Copies the manual and every page that it links to. Any other linked file becomes a page. */
function copyPages(): void {
  const manual = filesBelow(join(ROOT, 'docs'), '.md').map((path) => path.slice(ROOT.length))
  const pages = new Set(manual.map((path) => path.replaceAll('\\', '/')))
  cpSync(join(ROOT, 'docs'), join(SOURCES, 'docs'), { recursive: true })
  for (const page of pages) {
    const isPage = page.endsWith('.md')
    const text = isPage
      ? read(page).replace(LINK, (link, _, path) => link.replace(`(${path}`, `(${pageOf(path)}`))
      : `# ${page}\n\n\`\`\`\`${posix.extname(page).slice(1)}\n${read(page)}\`\`\`\`\n`
    mkdirSync(dirname(join(SOURCES, page)), { recursive: true })
    writeFileSync(join(SOURCES, pageOf(page)), text)
    if (isPage) for (const target of targetsOf(page)) pages.add(target)
  }
  writeFileSync(join(SOURCES, 'index.md'), '<!--@include: ./README.md-->\n')
  if (!pages.has('README.md')) throw new Error('the manual does not link to README.md')
}

/** The site's router takes a name with another extension for a download. */
function pageOf(path: string): string {
  return path.endsWith('.md') ? path : `${path.replace(/\.(\w+)$/, '-$1')}.md`
}

/** Lists the pages in the order of the manual's indexes. */
function sidebar(): object[] {
  const pages = new Set(
    ['docs/README.md', 'docs/operate/README.md', 'docs/internals/README.md'].flatMap(targetsOf),
  )
  return SECTIONS.map((section) => ({
    text: section[0]!.toUpperCase() + section.slice(1),
    collapsed: section !== 'start',
    items: [...pages]
      .filter((page) => page.startsWith(`docs/${section}/`))
      .map((page) => ({ text: /^# (.*)/.exec(read(page))![1], link: `/${page}` })),
  }))
}

rmSync(SOURCES, { recursive: true, force: true })
copyPages()
const config = {
  title: 'Odradek',
  outDir: SITE,
  ignoreDeadLinks: 'localhostLinks',
  markdown: { html: false, attrs: { disable: true } },
  themeConfig: {
    search: { provider: 'local' },
    nav: [{ text: 'Manual', link: '/docs/README' }],
    sidebar: sidebar(),
  },
}
mkdirSync(join(SOURCES, '.vitepress'))
writeFileSync(join(SOURCES, '.vitepress/config.mjs'), `export default ${JSON.stringify(config)}\n`)
const program = join(WORK, 'node_modules/vitepress/bin/vitepress.js')
if (!existsSync(program))
  await must('npm', ['install', '--ignore-scripts', '--prefix', WORK, VITEPRESS])
await must(process.execPath, [program, 'build', SOURCES], { limitMs: 600_000 })
process.stdout.write('The site is in dist/site.\n')
