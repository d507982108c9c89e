/** Extracts the JavaScript and TypeScript examples from the manual, with their instructions. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from '../test/files.ts'

export interface Example {
  readonly page: string
  /** The name under which the reader is told to save the code. */
  readonly file: string
  readonly code: string
  /** The packages that the reader is told to install. */
  readonly packages: readonly string[]
  readonly command: string
  /** The command for Node.js versions below `since`, if they need another. */
  readonly earlier: { readonly since: string; readonly command: string } | undefined
}

const BLOCK = /^```(\w*)\n([\s\S]*?)^```$/gm
const DECLARATIONS = /^reference.types./
const LANGUAGES = ['ts', 'js', 'typescript', 'javascript']
const INSTRUCTION =
  /as `([\w.-]+\.m[jt]s)` and run `([^`]+)`(?: \(before Node\.js ([\d.]+), .*?`(npx [^`]+)`\))?/

/** Throws if the text before an example does not say how to save and run it. */
export function printedExamples(): Example[] {
  const docs = readdirSync(join(ROOT, 'docs'), { recursive: true, encoding: 'utf8' })
  const pages = docs
    .filter((name) => name.endsWith('.md') && !DECLARATIONS.test(name))
    .map((name) => `docs/${name}`)
  return ['README.md', ...pages.sort()].flatMap(examplesOf)
}

function examplesOf(page: string): Example[] {
  const text = readFileSync(join(ROOT, page), 'utf8')
  const examples: Example[] = []
  let end = 0
  for (const { 0: block, 1: language, 2: code, index } of text.matchAll(BLOCK)) {
    const prose = text.slice(end, index).replaceAll('\n', ' ')
    end = index + block.length
    if (!LANGUAGES.includes(language!)) continue
    const [, file, command, since, earlier] = INSTRUCTION.exec(prose) ?? []
    if (file === undefined) {
      const line = text.slice(0, index).split('\n').length
      throw new Error(`${page}:${line}: add "save it as \`NAME.mts\` and run \`COMMAND\`"`)
    }
    examples.push({
      page,
      file,
      code: code!,
      packages: [...prose.matchAll(/`npm install ([^`]+)`/g)].flatMap(([, names]) =>
        names!.split(' '),
      ),
      command: command!,
      earlier: since === undefined ? undefined : { since, command: earlier! },
    })
  }
  return examples
}

/** Returns the command that the page prescribes for a Node.js version such as '22.18.0'. */
export function commandFor({ command, earlier }: Example, version: string): string {
  if (earlier === undefined) return command
  const isEarlier = version.localeCompare(earlier.since, 'en', { numeric: true }) < 0
  return isEarlier ? earlier.command : command
}
