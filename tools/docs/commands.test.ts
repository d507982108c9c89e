/** Checks that the commands, options, npm scripts and programs named in the docs exist. */

import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { makeProgram } from '../../cli/program.ts'

const ROOT = join(import.meta.dirname, '../../')
const read = (path: string) => readFileSync(`${ROOT}${path}`, 'utf8')

function pages(): string[] {
  const docs = readdirSync(`${ROOT}docs`, { recursive: true, encoding: 'utf8' }).filter((name) =>
    name.endsWith('.md'),
  )
  const parts = readdirSync(`${ROOT}deploy`).map((name) => `deploy/${name}/README.md`)
  const readmes = parts.filter((path) => existsSync(`${ROOT}${path}`))
  return [
    'README.md',
    'CONTRIBUTING.md',
    'deploy/README.md',
    ...docs.map((n) => `docs/${n}`),
    ...readmes,
  ]
}

/** Returns the code blocks and code spans of a page, without `#` comments. */
function codeOf(page: string): string[] {
  const blocks = [...page.matchAll(/^```\w*\n([\s\S]*?)^```/gm)].flatMap(([, text]) =>
    text!.split('\n'),
  )
  const spans = [...page.replaceAll(/^```[\s\S]*?^```/gm, '').matchAll(/`([^`]+)`/g)]
  const code = [...blocks, ...spans.map(([, text]) => text!.replaceAll('\n', ' '))]
  return code.map((line) => line.replace(/ #.*/, '').replace(/;.*/, ''))
}

let program: ReturnType<typeof makeProgram> | undefined

/** Returns what is wrong with the arguments of an `odradek` command, or undefined. */
async function wrongWith(words: readonly string[]): Promise<string | undefined> {
  program ??= makeProgram()
  let command = await program
  for (const word of words) {
    const next = command.commands.find((one) => one.name() === word)
    if (next === undefined) break
    command = next
  }
  if (command.parent === null) return `there is no command ${words[0]}`
  const isGroup = command.commands.length > 0
  const isNamed = words.at(-1) === command.name()
  if (isGroup && !isNamed) return `${command.name()} has no command ${words.at(-1)}`
  const flags = words.filter((word) => /^--?[a-z]/.test(word))
  const unknown = flags.find(
    (flag) =>
      flag !== '--help' &&
      !command.options.some(({ long, short }) => long === flag || short === flag),
  )
  return unknown === undefined ? undefined : `${command.name()} has no ${unknown}`
}

describe('tools/docs/commands: commands in the docs', () => {
  it('odradek commands and their options exist', async () => {
    let count = 0
    for (const page of pages()) {
      for (const line of codeOf(read(page))) {
        const match = /^(?:.*\| )?(?:npx )?odradek ((?:[a-z]).*)$/.exec(line.trim())
        if (match === null) continue
        count++
        const words = match[1]!
          .replace(/ -- .*/, '')
          .trim()
          .split(/\s+/)
        assert.equal(await wrongWith(words), undefined, `${page}: ${line}`)
      }
    }
    assert.ok(count > 60, `${count} commands`)
    assert.match((await wrongWith(['node', 'vanish']))!, /node has no command vanish/)
    assert.match((await wrongWith(['topic', 'list', '--al']))!, /list has no --al/)
    assert.match((await wrongWith(['nobody']))!, /no command nobody/)
  })

  it('npm scripts and programs of this repository exist', () => {
    const { scripts } = JSON.parse(read('package.json')) as { scripts: Record<string, string> }
    let count = 0
    for (const page of pages()) {
      for (const line of codeOf(read(page))) {
        for (const [, name] of line.matchAll(/npm run ([a-z:]+)/g)) {
          count++
          assert.ok(name! in scripts, `${page}: npm run ${name}`)
        }
        for (const [, path] of line.matchAll(
          /node ((?:dist|tools|chaos-tests|storage|kafka)\/\S+)/g,
        )) {
          count++
          const source = path!.replace(/^dist\/(.*)cjs$/, '$1cts')
          assert.ok(existsSync(ROOT + source), `${page}: node ${path}`)
        }
      }
    }
    assert.ok(count > 30, `${count} commands`)
  })
})
