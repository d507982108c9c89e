/**
 * Loads DuckDB, which is an optional dependency, and opens a database that leaves nothing behind.
 */

import { mkdtempSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { availableParallelism, homedir, tmpdir, totalmem } from 'node:os'
import { join } from 'node:path'
import type * as DuckDb from '@duckdb/node-api'
import { messageOf, UserError } from '../../base/errors.ts'
import { commandOf } from '../../base/shell-command.ts'
import { EXIT } from '../client/session.ts'

export const DUCKDB_PACKAGE = '@duckdb/node-api'
/** Earlier versions round the long numbers in JSON, and so does 2.0.1. */
const ENGINE_VERSION = '2.0.0'
export const DUCKDB_VERSION = `${ENGINE_VERSION}-r.1`
/** Beyond this, DuckDB spills to the temporary directory. */
const MEMORY_LIMIT_MB = 512
const MEMORY_LIMIT_MB_MAX = 4096
/** A sort holds a record as text and as fields, and copies both while it merges them. */
const SORT_COPIES = 4
/** Each thread needs its own buffers within the memory limit. */
const THREADS = Math.min(4, availableParallelism())
const COPY = /^(\s*copy\b.*\bto\s*)('[^']*')\s*(?:(?:with\s*)?\((.*)\))?\s*$/is
/** Matches a comment, a string, a quoted name, or the end of a statement. */
const TOKEN = /--[^\n]*|\/\*.*?\*\/|\be'(?:\\.|[^'\\])*'|'[^']*'|"[^"]*"|(\$\w*\$).*?\1|;|$/gis
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const
/** DuckDB forgets an interrupt that arrives before the statement has started. */
const INTERRUPT_EVERY_MS = 50

/**
 * Looks next to Odradek, and then in a directory of the user. That one serves every kind of
 * installation, needs no root and survives upgrades.
 */
function load(): typeof DuckDb {
  const own = join(homedir(), '.local', 'share', 'odradek')
  for (const from of [import.meta.url, join(own, 'package.json')]) {
    const require = createRequire(from)
    let path: string
    try {
      path = require.resolve(DUCKDB_PACKAGE)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'MODULE_NOT_FOUND') continue
      throw error
    }
    try {
      const duckDb: typeof DuckDb = require(path)
      if (duckDb.version() === `v${ENGINE_VERSION}`) return duckDb
    } catch (cause) {
      throw new UserError(`cannot load DuckDB from ${path}: ${messageOf(cause)}`, 1, { cause })
    }
  }
  throw new UserError(
    `this command needs DuckDB ${ENGINE_VERSION}. Install it with:\n` +
      `  ${commandOf('npm install --prefix', [own, `${DUCKDB_PACKAGE}@${DUCKDB_VERSION}`])}`,
  )
}

export class Database {
  readonly #duckDb = load()
  /** It is removed when the process exits. */
  readonly directory = temporaryDirectory()
  #connection: DuckDb.DuckDBConnection | undefined
  #state: 'idle' | 'executing' | 'stopping' = 'idle'

  /** Takes over the signals that end the process. */
  constructor() {
    this.#duckDb.DuckDBTimestampTZValue.timezoneOffsetInMinutes = 0
    process.once('exit', () => {
      // Node waits for a running query before it exits.
      this.#connection?.interrupt()
      rmSync(this.directory, { recursive: true, force: true, maxRetries: 3 })
    })
    for (const signal of SIGNALS) process.on(signal, () => this.#stop())
  }

  /** Each call starts with an empty database. */
  async withConnection<T>(work: (connection: DuckDb.DuckDBConnection) => Promise<T>): Promise<T> {
    const instance = await this.#duckDb.DuckDBInstance.create(':memory:', {
      // DuckDB 2.0 can deadlock if it is interrupted while such a thread opens a Parquet file.
      async_threads: '0',
      autoinstall_known_extensions: 'false',
      autoload_known_extensions: 'false',
      memory_limit: `${MEMORY_LIMIT_MB}MB`,
      temp_directory: join(this.directory, 'spilled'),
      threads: String(THREADS),
    })
    const connection = await instance.connect()
    this.#connection = connection
    try {
      await connection.run("SET TimeZone = 'UTC'")
      // The search for pipes tries expressions that may not bind, also within a transaction.
      await connection.run(
        "SET default_transaction_invalidation_policy = 'SYNTACTIC_ERRORS_DO_NOT_INVALIDATE'",
      )
      return await work(connection)
    } finally {
      this.#connection = undefined
      connection.closeSync()
      instance.closeSync()
    }
  }

  /** A signal lets the statement fail before the process exits, so that it removes its files. */
  async execute<T>(statement: () => Promise<T>): Promise<T> {
    this.#state = 'executing'
    return statement().finally(() => {
      if (this.#state === 'stopping') process.exit(EXIT.interrupted)
      this.#state = 'idle'
    })
  }

  #stop(): void {
    if (this.#state === 'idle') process.exit(EXIT.interrupted)
    this.#state = 'stopping'
    setInterval(() => this.#connection?.interrupt(), INTERRUPT_EVERY_MS)
  }
}

/**
 * DuckDB keeps a whole row group of a Parquet file in memory, and limits only its number of rows.
 * No setting changes that, so this adds a limit in bytes to each COPY that has none.
 */
export function withBoundedRowGroups(sql: string): string {
  let result = ''
  let start = 0
  for (const { 0: token, index } of sql.matchAll(TOKEN)) {
    if (token !== ';' && token !== '') continue
    result += boundedStatement(sql.slice(start, index)) + token
    start = index + 1
  }
  return result
}

/** Returns a limit within which each thread can sort a row group of this size. */
export function memoryLimitMb(rowGroupBytes: number): number {
  const availableMb = Math.min(totalmem(), process.constrainedMemory() || Infinity) / 1e6
  const neededMb = (SORT_COPIES * THREADS * rowGroupBytes) / 1e6
  return Math.ceil(
    Math.max(MEMORY_LIMIT_MB, Math.min(neededMb, MEMORY_LIMIT_MB_MAX, availableMb / 2)),
  )
}

const withoutComments = (sql: string): string =>
  sql.replace(TOKEN, (token) => (/^[-/]/.test(token) ? ' ' : token))

function boundedStatement(statement: string): string {
  const [, head, file, options] = COPY.exec(withoutComments(statement)) ?? []
  const isParquet = /\.parquet'$/i.test(file ?? '') || /format\W+parquet/i.test(options ?? '')
  const hasOwnChoice = /row_group|format\W+(?!parquet)\w/i.test(options ?? '')
  if (!isParquet || hasOwnChoice) return statement
  return `${head}${file} (${options ? `${options}, ` : ''}ROW_GROUP_SIZE_BYTES '32MB')`
}

function temporaryDirectory(): string {
  try {
    return mkdtempSync(join(tmpdir(), 'odradek-sql-'))
  } catch (cause) {
    const message = `cannot create a directory in ${tmpdir()}: ${messageOf(cause)}; set TMPDIR`
    throw new UserError(message, 1, { cause })
  }
}
