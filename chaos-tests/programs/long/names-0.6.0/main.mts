// Prints each name of this release that is gone: exports, commands, options, settings, metrics and routes.
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { caseFile, ODRADEK, Program, startNode } from '../../terminal.mjs'

const require = createRequire(import.meta.url)
const names = JSON.parse(readFileSync(caseFile('names.json'), 'utf8'))
function report(what: string, wanted: string[], exists: (name: string) => boolean) {
  console.log(`${what}: ${wanted.length} names, missing [${wanted.filter((name) => !exists(name))}]`)
}

for (const [module, exported] of Object.entries<string[]>(names.exports)) {
  const imported = await import(module)
  report(module, exported, (name) => name in imported && name in require(module))
}

for (const [name, options] of Object.entries<string[]>(names.commands)) {
  const help = await new Program([ODRADEK, ...name.split(' '), '--help']).output()
  const words = new Set(help.split(/[\s,|]+/))
  report(`odradek ${name}`, [...name.split(' '), ...options], (word) => words.has(word))
}

// These pages of the package are generated from the definitions, of which one node shows only a part.
for (const page of ['configuration', 'metrics']) {
  const text = readFileSync(require.resolve('odradek/package.json').replace(/package.json$/, `docs/reference/${page}.md`), 'utf8')
  const words = new Set(text.split(/[^\w.]+/))
  report(page, names[page], (name) => words.has(name))
}

const { paths } = JSON.parse(await (await fetch(`${await startNode()}/api/v1/openapi.json`)).text())
report('routes', names.routes, (route) => {
  const [method, path] = route.split(' ')
  return paths[path.replace('/api/v1', '')]?.[method.toLowerCase()] !== undefined
})
