/** Extracts the JavaScript and TypeScript examples from the manual, with their instructions. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from '../test/files.ts'

export interface Example {
  readonly page: string
  /** The name under which the reader is told to save the code. */
  readonly file: string
  readonly code: string
  /** The files that the reader is told to create first, by name. */
  readonly otherFiles: Readonly<Record<string, string>>
  /** The packages that the reader is told to install. */
  readonly packages: readonly string[]
  readonly command: string
}

const BLOCK = /^```(\w*)\n([\s\S]*?)^```$/gm
const DECLARATIONS = /^reference.types./
const LANGUAGES = ['ts', 'js', 'typescript', 'javascript']
const INSTRUCTION = /as `([\w.-]+\.m?[jt]s)` and (?:run|\[run\]\(\S+\)) `([^`]+)`/
const OTHER_FILE = /create `([\w.-]+\.mjs)`: *$/
/** The README names an example's file in its first line, and says once how to run such a file. */
const FILE_COMMENT = /^\/\/ ([\w.-]+\.mts)\n/

/** Throws if the text before an example does not say how to save and run it. */
export function printedExamples(): Example[] {
  const docs = readdirSync(join(ROOT, 'docs'), { recursive: true, encoding: 'utf8' })
  const pages = docs
    .filter((name) => name.endsWith('.md') && !DECLARATIONS.test(name))
    .map((name) => `docs/${name}`)
  return ['README.md', ...pages.sort()].flatMap(examplesOf)
}

/** Returns the first code block of a page in this language. */
export function blockOf(page: string, language: string): string {
  const blocks = [...readFileSync(join(ROOT, page), 'utf8').matchAll(BLOCK)]
  return blocks.find((block) => block[1] === language)![2]!
}

function examplesOf(page: string): Example[] {
  const text = readFileSync(join(ROOT, page), 'utf8')
  const examples: Example[] = []
  let end = 0
  let otherFiles: Record<string, string> = {}
  for (const { 0: block, 1: language, 2: code, index } of text.matchAll(BLOCK)) {
    const prose = text.slice(end, index).replaceAll('\n', ' ')
    const other = OTHER_FILE.exec(prose)?.[1]
    if (other !== undefined) {
      otherFiles[other] = code!
      continue
    }
    end = index + block.length
    if (!LANGUAGES.includes(language!)) continue
    const named = FILE_COMMENT.exec(code!)?.[1]
    const [, file = named, command = `node ${named}`] = INSTRUCTION.exec(prose) ?? []
    if (file === undefined) {
      const line = text.slice(0, index).split('\n').length
      throw new Error(`${page}:${line}: add "save it as \`NAME.mts\` and run \`COMMAND\`"`)
    }
    const packages = [...prose.matchAll(/`npm install ([^`]+)`/g)].flatMap(([, names]) =>
      names!.split(' '),
    )
    examples.push({ page, file, code: code!, otherFiles, packages, command })
    otherFiles = {}
  }
  return examples
}
