/**
 * Command output. Data goes to standard output and everything else to standard error. Color is used
 * only on terminals, and a closed pipe (`| head`) ends the program quietly.
 */
import { type BigIntStats, fstatSync, writeFileSync } from 'node:fs'
import { styleText } from 'node:util'
import type * as Yaml from 'yaml'
import { UserError } from '../base/errors.ts'
import { ownRequire } from '../base/real/modules.ts'

export type Format = 'text' | 'wide' | 'json' | 'yaml' | 'ndjson'

const FORMATS: readonly Format[] = ['text', 'wide', 'json', 'yaml', 'ndjson']

export function formatOf(text: string): Format {
  const found = FORMATS.find((format) => format === text)
  if (found === undefined) throw new UserError(`-o must be one of ${FORMATS.join(', ')}`, 2)
  return found
}

export const isText = (format: Format): boolean => format === 'text' || format === 'wide'

export interface Column<T> {
  readonly title: string
  readonly value: (row: T) => string | number
  /** Shown with `-o wide` only. */
  readonly isWide?: boolean
}

/** Characters that a terminal would interpret, or that would reorder the text around them. */
const CONTROLS = /[\p{Cc}\p{Bidi_Control}]/gu

/**
 * Clients choose group names, client IDs and transactional IDs, so these must not control the
 * terminal. The escapes are those of JSON and YAML, so output in those formats keeps its meaning.
 */
export const escaped = (text: string, kept = ''): string =>
  text.replace(CONTROLS, (one) =>
    kept.includes(one) ? one : `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )

export const lineOf = (text: string): string => `${escaped(text, '\n\t')}\n`

export function print(line: string): void {
  process.stdout.write(lineOf(line))
}

/** Whether the command uses `writeData`, and so handles a failed write itself. */
let isWriteAwaited = false

/**
 * After a plain `fstatSync` of a pipe, Node's `require` does not resolve symbolic links, so a
 * package that pnpm has linked cannot find its dependencies. The bigint form has no such effect.
 */
export const statOfStream = (fd: number): BigIntStats => fstatSync(fd, { bigint: true })

/** Makes sure that a failure to write standard output is never taken for success. */
export function guardOutput(): void {
  if (statOfStream(1).isFile()) {
    // Node ignores a short write to a file, which is how a disk that fills up first shows.
    process.stdout._write = (chunk: Buffer, _encoding, done) => {
      try {
        writeFileSync(1, chunk)
      } catch (error) {
        return done(error as Error)
      }
      done()
    }
  }
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (isWriteAwaited) return
    // The reader has closed the pipe, as `| head` does, so exit quietly with the code so far.
    if (error.code === 'EPIPE') process.exit()
    printStatus(`odradek: ${outputError(error).message}`)
    process.exit(1)
  })
}

/**
 * Resolves to true once the operating system has accepted all of `data`, or to false if the reader
 * has closed the pipe. Rejects with UserError on any other failure. A terminal gets control codes
 * escaped, and a file or a pipe gets the exact bytes.
 */
export function writeData(data: Buffer): Promise<boolean> {
  isWriteAwaited = true
  const shown = process.stdout.isTTY ? escaped(data.toString(), '\n\t') : data
  return new Promise((resolve, reject) => {
    process.stdout.write(shown, (error?: NodeJS.ErrnoException | null) => {
      if (error == null || error.code === 'EPIPE') resolve(error == null)
      else reject(outputError(error))
    })
  })
}

const outputError = (cause: Error): UserError =>
  new UserError(`cannot write to standard output: ${cause.message}`, 1, { cause })

export function printStatus(line: string): void {
  process.stderr.write(lineOf(line))
}

const dim = (text: string): string => (process.stdout.isTTY ? styleText('dim', text) : text)

/** Prints rows as a table or in a machine-readable format. */
export function printRows<T extends object>(
  rows: readonly T[],
  columns: readonly Column<T>[],
  format: Format,
): void {
  if (format === 'json') print(JSON.stringify(rows, null, 2))
  else if (format === 'ndjson') for (const row of rows) print(JSON.stringify(row))
  else if (format === 'yaml') print(yamlOf(rows))
  else
    printTable(
      rows,
      columns.filter((column) => column.isWide !== true || format === 'wide'),
    )
}

/** Prints `text`, or the result in a format for programs. */
export function printResult(result: object, format: Format, text: string): void {
  if (isText(format)) print(text)
  else if (format === 'yaml') print(yamlOf(result))
  else print(JSON.stringify(result, null, format === 'json' ? 2 : undefined))
}

function printTable<T>(rows: readonly T[], columns: readonly Column<T>[]): void {
  const cells = rows.map((row) => columns.map((column) => escaped(String(column.value(row)))))
  const widths = columns.map((column, at) =>
    cells.reduce((width, row) => Math.max(width, row[at]!.length), column.title.length),
  )
  const line = (row: readonly string[]) =>
    row
      .map((cell, at) => (at === row.length - 1 ? cell : cell.padEnd(widths[at]!)))
      .join('  ')
      .trimEnd()
  process.stdout.write(`${dim(line(columns.map((column) => column.title)))}\n`)
  for (const row of cells) print(line(row))
}

/** Loaded on first use, and not bundled, because a node keeps the whole bundle in memory. */
let yaml: typeof Yaml | undefined

/** Each string is one line of JSON, and parsers of YAML 1.1 and 1.2 get the same value. */
export function yamlOf(value: unknown): string {
  yaml ??= ownRequire()('yaml') as typeof Yaml
  const text = yaml.stringify(value, {
    compat: 'yaml-1.1',
    defaultKeyType: 'PLAIN',
    defaultStringType: 'QUOTE_DOUBLE',
    doubleQuotedAsJSON: true,
    aliasDuplicateObjects: false,
  })
  return text.slice(0, -1)
}
