/**
 * Loads DuckDB, which is an optional dependency, and opens a database that leaves nothing behind.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { availableParallelism, homedir, tmpdir } from 'node:os'
import { join } from 'node:path'
import type * as DuckDb from '@duckdb/node-api'
import { messageOf, UserError } from '../../base/errors.ts'
import { EXIT } from '../client/session.ts'

export const DUCKDB_PACKAGE = '@duckdb/node-api'
export const DUCKDB_VERSION = '2.0.0-r.1'
/** Earlier versions round the numbers in JSON. */
const MAJOR_VERSION_MIN = 2
/** Beyond this, DuckDB spills to the temporary directory. */
const MEMORY_LIMIT = '512MB'
/** Each thread needs its own buffers within the memory limit. */
const THREADS_MAX = 4
const COPY = /^(\s*copy\b.*\bto\s+)('[^']*')\s*(?:\((.*)\))?[\s;]*$/is
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

export interface Database {
  readonly connection: DuckDb.DuckDBConnection
  /** It is removed when the process exits. */
  readonly directory: string
}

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
      if (Number.parseInt(duckDb.version().slice(1), 10) >= MAJOR_VERSION_MIN) return duckDb
    } catch (cause) {
      throw new UserError(`cannot load DuckDB from ${path}: ${messageOf(cause)}`, 1, { cause })
    }
  }
  throw new UserError(
    `this command needs DuckDB ${MAJOR_VERSION_MIN} or later. Install it with:\n` +
      `  npm install --prefix "${own}" ${DUCKDB_PACKAGE}@${DUCKDB_VERSION}`,
  )
}

export async function openDatabase(): Promise<Database> {
  const duckDb = load()
  duckDb.DuckDBTimestampTZValue.timezoneOffsetInMinutes = 0
  const directory = temporaryDirectory()
  let connection: DuckDb.DuckDBConnection | undefined
  process.once('exit', () => {
    // Node waits for a running query before it exits.
    connection?.interrupt()
    rmSync(directory, { recursive: true, force: true, maxRetries: 3 })
  })
  for (const signal of SIGNALS) process.on(signal, () => process.exit(EXIT.interrupted))
  const instance = await duckDb.DuckDBInstance.create(':memory:', {
    autoinstall_known_extensions: 'false',
    autoload_known_extensions: 'false',
    memory_limit: MEMORY_LIMIT,
    temp_directory: join(directory, 'spilled'),
    threads: String(Math.min(THREADS_MAX, availableParallelism())),
  })
  connection = await instance.connect()
  await connection.run("SET TimeZone = 'UTC'")
  return { connection, directory }
}

/**
 * DuckDB keeps a whole row group of a Parquet file in memory, and limits only its number of rows.
 * No setting changes that, so this adds a limit in bytes to a COPY that has none.
 */
export function withBoundedRowGroups(sql: string): string {
  const [, head, file, options] = COPY.exec(sql) ?? []
  const isParquet = /\.parquet'$/i.test(file ?? '') || /format\W+parquet/i.test(options ?? '')
  const hasOwnChoice = /row_group|format\W+(?!parquet)\w/i.test(options ?? '')
  if (!isParquet || hasOwnChoice) return sql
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
