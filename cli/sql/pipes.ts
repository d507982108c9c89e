/**
 * A pipe can be read only once, but DuckDB reads the start of a file each time that it binds a
 * statement: when it prepares it, when it runs it, and again for a view or a PIVOT.
 */
import { constants, createWriteStream, existsSync, mkdirSync, openSync, statSync } from 'node:fs'
import { Socket } from 'node:net'
import { basename, join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { literal } from './sql-types.ts'
import { inputPaths, type Token } from './tokens.ts'

const STDIN = /^\/(dev\/(stdin|fd\/0)|proc\/self\/fd\/0)$/

/** Copies each pipe that the query reads to a file, and returns the query with those paths. */
export async function withPipesCopied(
  sql: string,
  tokens: readonly Token[],
  directory: string,
): Promise<string> {
  const bytes = Buffer.from(sql)
  let result = ''
  let position = 0
  for (const { value: path, start, end } of inputPaths(tokens)) {
    const isStdin = STDIN.test(path)
    if (!isStdin && !(existsSync(path) && statSync(path).isFIFO())) continue
    const folder = join(directory, `pipe-${statSync(path).ino}`)
    // The extension tells DuckDB the format and the compression.
    const copy = join(folder, isStdin ? 'stdin' : basename(path))
    if (mkdirSync(folder, { recursive: true }) !== undefined) {
      // A blocking read would keep the process from exiting after Ctrl-C.
      const open = () => openSync(path, constants.O_RDONLY | constants.O_NONBLOCK)
      const source = isStdin ? process.stdin : new Socket({ fd: open(), writable: false })
      await pipeline(source, createWriteStream(copy))
    }
    result += bytes.toString('utf8', position, start) + literal(copy)
    position = end
  }
  return result + bytes.toString('utf8', position)
}
