/**
 * Applies source maps to the stack of a failed test. Node's `--enable-source-maps` would parse the
 * map of every module that is loaded, and apply it to every error that a test provokes.
 */
import { existsSync, readFileSync } from 'node:fs'
import { SourceMap } from 'node:module'
import { fileURLToPath } from 'node:url'

const POSITION = /(file:\/\/\/\S+\.js):(\d+):(\d+)/g

export function withSourcePositions(stack: string): string {
  return stack.replace(POSITION, (position, url: string, line: string, column: string) => {
    const file = new URL(`${url}.map`)
    if (!existsSync(file)) return position
    const map = new SourceMap(JSON.parse(readFileSync(file, 'utf8')))
    const entry = map.findEntry(Number(line) - 1, Number(column) - 1)
    if (!('originalSource' in entry)) return position
    const source = fileURLToPath(new URL(entry.originalSource, url))
    return `${source}:${entry.originalLine + 1}:${entry.originalColumn + 1}`
  })
}
