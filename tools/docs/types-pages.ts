/** Generates a page for each library from the type declarations that the package ships. */
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { ensureBuilt } from '../../base/testing/build.ts'
import { ROOT } from '../test/files.ts'
import { generatedFrom } from './markdown.ts'

ensureBuilt()

/** The entry point and the guide of each library. */
const LIBRARIES = {
  client: ['libraries/client/client', 'client'],
  queue: ['libraries/queue/queue', 'queue'],
  schemas: ['libraries/schemas/schemas', 'schemas'],
  streams: ['libraries/streams/app', 'streams'],
  'streams/testing': ['libraries/streams/testing/driver', 'streams'],
  testing: ['testing/start-cluster', 'embedding'],
} as const
/** The compiler starts each top-level statement in the first column, after its comment. */
const STATEMENT = /^(?:\/\*\*(?:(?!\*\/)[\s\S])*\*\/\n)?(\w.*(?:\n[ }\])>].*)*)/gm
/** A member that only the library itself uses, with its comment. */
const INTERNAL = /^ +\/\*\* (?:@internal|Internal:).*\n.*\n/gm
const DECLARED = /^export (?:declare )?(?:abstract )?(?:interface|type|function|class|const) (\w+)/
const FORWARDED = /^export (?:type )?(?:\*|\{([^}]*)\}) from '(.*)\.ts'/

/** Returns the pages by their paths below docs/reference. A shared declaration is printed once. */
export function typesPages(): [path: string, text: string][] {
  const pageOfDeclaration = new Map<string, string>()
  return Object.entries(LIBRARIES).map(([name, [entry, guide]]) => {
    const page = `${name.replace('/', '-')}.md`
    const exported = [...exportsOf(entry)].sort(([a], [b]) => a.localeCompare(b, 'en'))
    const sections: string[] = []
    const links: string[] = []
    for (const [symbol, text] of exported) {
      const earlier = pageOfDeclaration.get(text)
      if (earlier !== undefined) {
        links.push(`[\`${symbol}\`](${earlier}#${symbol.toLowerCase()})`)
        continue
      }
      pageOfDeclaration.set(text, page)
      sections.push(`## ${symbol}\n\n\`\`\`ts\n${text}\n\`\`\`\n`)
    }
    const head = `# Types of odradek/${name}

This page lists what \`odradek/${name}\` exports.
The [guide](../../build/${guide}.md) explains how to use it.
${generatedFrom(`${entry}.ts`)}
`
    const shared = `The library shares these exports with another one:\n${links.join(',\n')}.\n`
    return [`types/${page}`, [head, ...(links.length > 0 ? [shared] : []), ...sections].join('\n')]
  })
}

/** Returns the declaration of each name that a module exports. */
function exportsOf(module: string): Map<string, string> {
  const found = new Map<string, string>()
  const source = readFileSync(join(ROOT, 'dist/types', `${module}.d.ts`), 'utf8').replaceAll(
    '\r',
    '',
  )
  for (const [whole, statement] of source.matchAll(STATEMENT)) {
    const name = DECLARED.exec(statement!)?.[1]
    const [, names, path] = FORWARDED.exec(statement!) ?? []
    if (name !== undefined) {
      const text = whole
        .replace(/^export (declare )?/m, '')
        .replace(/^ +#private;\n/m, '')
        .replaceAll(INTERNAL, '')
      found.set(name, found.has(name) ? `${found.get(name)}\n${text}` : text)
    }
    if (path === undefined) continue
    const other = exportsOf(join(dirname(module), path))
    for (const one of names?.match(/\w[\w ]*/g) ?? other.keys()) {
      const [inner, outer = inner] = one
        .trim()
        .replace(/^type /, '')
        .split(' as ')
      const text = other.get(inner!)
      if (text === undefined) throw new Error(`${path} does not declare ${inner}`)
      found.set(outer!, text.replace(new RegExp(`\\b${inner}\\b`), outer!))
    }
  }
  return found
}
