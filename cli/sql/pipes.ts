/**
 * A pipe can be read only once, but DuckDB reads the start of a file each time that it binds a
 * statement: when it prepares it, when it runs it, and again for a view or a PIVOT.
 */
import { constants, createWriteStream, existsSync, mkdirSync, openSync, statSync } from 'node:fs'
import { Socket } from 'node:net'
import { basename, join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import type { DuckDBConnection } from '@duckdb/node-api'
import { literal } from './sql-types.ts'
import { inputExpressions, isQuoted, type Token } from './tokens.ts'

const STDIN = /^\/(dev\/(stdin|fd\/0)|proc\/self\/fd\/0)$/

/**
 * Copies each pipe that a statement of `sql` reads to a file, and returns the statement with those
 * paths. The statements before it must have run, because a path can depend on their variables.
 */
export async function withPipesCopied(
  connection: DuckDBConnection,
  sql: string,
  statement: readonly Token[],
  directory: string,
): Promise<string> {
  const bytes = Buffer.from(sql)
  let result = ''
  let position = statement[0]!.start
  for (const expression of inputExpressions(statement)) {
    const [first, { end }] = [expression[0]!, expression.at(-1)!]
    const isLiteral = expression.length === 1 && isQuoted(first)
    const text = bytes.toString('utf8', first.start, end)
    const value = isLiteral ? first.value : await constantOf(connection, text)
    const paths = [value].flat()
    if (!paths.every((path) => typeof path === 'string') || !paths.some(isPipe)) continue
    const files: string[] = []
    for (const path of paths)
      files.push(literal(isPipe(path) ? await copyOf(path, directory) : path))
    result += bytes.toString('utf8', position, first.start)
    result += Array.isArray(value) ? `[${files.join(', ')}]` : files[0]
    position = end
  }
  return result + bytes.toString('utf8', position, statement.at(-1)!.end)
}

/** TRY rejects subqueries and volatile functions, so this reads nothing and changes nothing. */
async function constantOf(connection: DuckDBConnection, expression: string): Promise<unknown> {
  const result = await connection.runAndReadAll(`SELECT TRY(${expression})`).catch(() => undefined)
  return result?.getRowsJson()[0]?.[0]
}

const isPipe = (path: string): boolean =>
  STDIN.test(path) || (existsSync(path) && statSync(path).isFIFO())

/** Reads each pipe only once, also if several statements or the rounds of a watch name it. */
async function copyOf(path: string, directory: string): Promise<string> {
  const isStdin = STDIN.test(path)
  const folder = join(directory, `pipe-${statSync(path).ino}`)
  // The extension tells DuckDB the format and the compression.
  const copy = join(folder, isStdin ? 'stdin' : basename(path))
  if (mkdirSync(folder, { recursive: true }) !== undefined) {
    // A blocking read would keep the process from exiting after Ctrl-C.
    const open = () => openSync(path, constants.O_RDONLY | constants.O_NONBLOCK)
    const source = isStdin ? process.stdin : new Socket({ fd: open(), writable: false })
    await pipeline(source, createWriteStream(copy))
  }
  return copy
}
