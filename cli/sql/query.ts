/** Runs SQL in which topics are tables, after reading the topics that it names. */

import { join } from 'node:path'
import type { DuckDBConnection } from '@duckdb/node-api'
import { messageOf, UserError } from '../../base/errors.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { topicSetting } from '../../libraries/client/admin/topic-setting.ts'
import { listTopics, readMetadata } from '../../libraries/client/admin/topics.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import type { BatchReader } from '../../libraries/client/fetched-batches.ts'
import type { ValueType } from '../../libraries/schemas/value-type.ts'
import { stableEnds } from '../client/open-transactions.ts'
import { EXIT } from '../client/session.ts'
import { ALL_TIME, type TimeRange } from '../client/time-range.ts'
import { type Database, memoryLimitMb } from './duckdb.ts'
import { FieldUsage } from './field-usage.ts'
import { withFormulaCheck } from './formulas.ts'
import { withPipesCopied } from './pipes.ts'
import type { RecordDecoder } from './record-decoder.ts'
import { printResult, type ResultFormat, type StartedResult } from './result-output.ts'
import { literal } from './sql-types.ts'
import { statementsOf, type Token, tableNames, tokensOf } from './tokens.ts'
import { type Offsets, readTopic, sampleStarts } from './topic-reader.ts'
import { TopicTable } from './topic-table.ts'

const MISSING_TABLE = /Table with name "?(.+?)"? does not exist/
const DECIMAL_OVERFLOW = /^[\w ]+ Error: (Overflow|Needed scale|.*(?:cast|Casting) value.*DECIMAL)/
const OVERFLOW_HINT = '\nFor an approximate result, cast the operands, as in price::double.'
const UNQUOTED_TOPIC =
  /\b(?:from|join|describe|summarize|copy|pivot)\s+((?:\d+[a-z_]|\w+[.-])[\w.-]*)/i

export interface QueryOptions {
  readonly sql: string
  /** The topics of which only the newest record of each key is wanted, even if not compacted. */
  readonly latest: readonly string[]
  /** The topics of which every record is wanted, even if they are compacted. */
  readonly history: readonly string[]
  readonly format: ResultFormat
  readonly isRepeated: boolean
  /** Whether CSV may have text that a spreadsheet would run. */
  readonly isExact: boolean
  /** Whether the fields that cannot be read from a record are NULL, instead of an error. */
  readonly allowsInvalid: boolean
  decoderOf(topic: string, usage: FieldUsage): Promise<RecordDecoder>
}

export class Query {
  readonly #cluster: Cluster
  readonly #database: Database
  readonly #options: QueryOptions
  readonly #tables = new Map<string, TopicTable>()
  readonly #topicIds = new Map<string, string>()
  #tokens: readonly Token[] = []
  #usage = new FieldUsage()
  #range = ALL_TIME

  constructor(cluster: Cluster, database: Database, options: QueryOptions) {
    this.#cluster = cluster
    this.#database = database
    this.#options = options
  }

  /**
   * Reads the records that earlier runs have not, and prints the result of the last statement.
   * Resolves to false if the reader has closed the pipe.
   */
  run(range: TimeRange, prefix = ''): Promise<boolean> {
    this.#range = range
    return this.#database.withConnection((connection) => this.#run(connection, prefix))
  }

  async #run(connection: DuckDBConnection, prefix: string): Promise<boolean> {
    const { sql, format, isExact } = this.#options
    if (this.#tokens.length === 0) {
      await connection.extractStatements(sql).catch(async (cause: unknown) => {
        const tokens = await tokensOf(connection, sql).catch(() => undefined)
        if (tokens && statementsOf(tokens).length === 0)
          throw new UserError('the query is empty', EXIT.usage)
        const name = UNQUOTED_TOPIC.exec(sql)?.[1]
        const hint = name ? `\nIf ${name} is a topic, write its name in double quotes.` : ''
        rethrow(EXIT.usage)(new Error(messageOf(cause) + hint, { cause }))
      })
      this.#tokens = await tokensOf(connection, sql)
      this.#usage = await FieldUsage.of(connection, sql, this.#tokens)
    }
    const statements = statementsOf(this.#tokens)
    const topics = await this.#findTopics()
    for (const topic of topics) if (!this.#tables.has(topic)) await this.#addTable(topic)
    this.#checkRange()
    // The ends are looked up before any topic is read, so that they belong to one moment.
    const stable = await Promise.all(topics.map((topic) => stableEnds(this.#cluster, topic)))
    for (const [at, topic] of topics.entries()) await this.#update(connection, topic, stable[at]!)
    const bytes = [...this.#tables.values()].reduce((sum, one) => sum + one.rowGroupBytes, 0)
    await connection.run(`SET memory_limit = '${memoryLimitMb(bytes)}MB'`)
    const start = async (statement: readonly Token[], isLast: boolean) => {
      const copied = withPipesCopied(connection, sql, statement, this.#database.directory)
      const text = (await this.#listing(statement)) ?? (await copied.catch(rethrow(EXIT.failure)))
      const checked = isExact ? text : await withFormulaCheck(connection, text)
      return this.#database.execute(() => this.#start(connection, checked, isLast))
    }
    for (const one of statements.slice(0, -1)) (await start(one, false)).result.closeSync()
    const started = await start(statements.at(-1)!, true)
    return printResult(started, format, prefix, isExact)
      .catch(rethrow(EXIT.failure))
      .finally(() => started.result.closeSync())
  }

  /** The topics whose columns are not known, because none of their records has fields. */
  fieldless(): string[] {
    const tables = [...this.#tables.values()]
    return tables
      .filter((one) => one.lacksFields && !one.usualFields?.size)
      .map(({ topic }) => topic)
  }

  warnings(): string[] {
    return [...this.#tables.values()].flatMap((table) => table.warnings())
  }

  /** Returns the SQL for `show tables`, because a topic has a view only if the query reads it. */
  async #listing(statement: readonly Token[]): Promise<string | undefined> {
    if (statement.map(({ word }) => word).join(' ') !== 'show tables') return undefined
    const topics = await listTopics(remoteRequests(this.#cluster))
    return `FROM (SHOW TABLES) UNION SELECT unnest([${topics.map(literal)}]::VARCHAR[]) ORDER BY 1`
  }

  async #findTopics(): Promise<string[]> {
    const requests = remoteRequests(this.#cluster)
    const { topics } = await requests.retried(() => readMetadata(requests, null))
    for (const topic of this.#tables.keys()) {
      const found = topics.find(({ name }) => name === topic)
      if (found?.topicId === this.#topicIds.get(topic)) continue
      const message = `topic ${topic} was deleted${found ? ' and created again' : ''}`
      throw new UserError(message, EXIT.notFound)
    }
    for (const { name, topicId } of topics) this.#topicIds.set(name!, topicId)
    const tables = tableNames(this.#tokens)
    const named = tables.flatMap((table) => {
      const isSimilar = (name: string) => name.toLowerCase() === table.toLowerCase()
      const similar = topics.map(({ name }) => name!).filter(isSimilar)
      const spelled = similar.filter((one) => tables.includes(one))
      if (similar.length <= 1) return similar
      if (spelled.length === 1) return spelled
      const message = `SQL ignores case, so a query must name exactly one of ${similar.join(', ')}`
      throw new UserError(message, EXIT.usage)
    })
    for (const option of ['latest', 'history'] as const) {
      const unused = this.#options[option].find((topic) => !named.includes(topic))
      if (unused === undefined) continue
      const message = `--${option} names ${unused}, which is not a topic of this query`
      throw new UserError(message, EXIT.usage)
    }
    return [...new Set(named)]
  }

  /** Whether a topic has one row per key, so that no result depends on when compaction has run. */
  async #isLatest(topic: string): Promise<boolean> {
    const isLatest = this.#options.latest.includes(topic)
    const isHistory = this.#options.history.includes(topic)
    if (isLatest !== isHistory) return isLatest
    if (isLatest) throw new UserError(`--latest and --history both name ${topic}`, EXIT.usage)
    const policy = await topicSetting(this.#cluster, topic, 'cleanup.policy')
    return policy?.includes('compact') === true
  }

  /** Runs a statement, which DuckDB may expand to several. The last stops at its first rows. */
  async #start(connection: DuckDBConnection, sql: string, isLast: boolean): Promise<StartedResult> {
    let exitCode: number = EXIT.failure
    try {
      const statements = await connection.extractStatements(sql)
      for (let at = 0; ; at++) {
        exitCode = EXIT.usage
        const prepared = await statements.prepare(at)
        exitCode = EXIT.failure
        try {
          const isFinal = at >= statements.count - 1
          const result = await (isLast && isFinal ? prepared.stream() : prepared.run())
          if (isFinal) return { result, firstChunk: await result.fetchChunk() }
        } finally {
          // This also removes the files of a COPY that has failed.
          prepared.destroySync()
        }
      }
    } catch (cause) {
      const name = MISSING_TABLE.exec(messageOf(cause))?.[1]
      if (name === undefined) return rethrow(exitCode)(cause)
      const message = this.#topicIds.has(name)
        ? `write the name of topic ${name} in double quotes, directly after FROM or JOIN`
        : `topic ${name} does not exist, or you may not describe it`
      throw new UserError(message, EXIT.notFound, { cause })
    }
  }

  async #addTable(topic: string): Promise<void> {
    const table = new TopicTable({
      topic,
      prefix: join(this.#database.directory, `topic-${this.#tables.size}-`),
      decoder: await this.#options.decoderOf(topic, this.#usage),
      isLatest: await this.#isLatest(topic),
      allowsInvalid: this.#options.allowsInvalid,
    })
    this.#tables.set(topic, table)
  }

  /** A topic with one row per key is read whole, so a range needs another topic to apply to. */
  #checkRange(): void {
    const { sinceMs, untilMs } = this.#range
    if (sinceMs === ALL_TIME.sinceMs && untilMs === ALL_TIME.untilMs) return
    if (!this.#tables.values().every((one) => one.isLatest)) return
    const topic = this.#tables.keys().find((one) => !this.#options.latest.includes(one))
    if (topic === undefined) return
    throw new UserError(
      `--since and --until do not apply to the compacted topic ${topic}; select its current rows ` +
        `by _time, or pass --history ${topic} for the records in the range`,
      EXIT.usage,
    )
  }

  async #update(connection: DuckDBConnection, topic: string, ends: Offsets): Promise<void> {
    const table = this.#tables.get(topic)!
    const range = table.isLatest ? ALL_TIME : this.#range
    await readTopic(this.#cluster, table, ends, { ...range, untilMs: this.#keptUntilMs(range) })
    table.dropBefore(range.sinceMs)
    if (table.lacksFields && !table.usualFields?.size) {
      table.usualFields = await this.#usualFields(table.topic, ends)
    }
    await table.define(connection, range)
  }

  /** A range without records has the columns of the newest records or of the latest schema. */
  async #usualFields(topic: string, ends: Offsets): Promise<ReadonlyMap<string, ValueType>> {
    const decoder = await this.#options.decoderOf(topic, this.#usage)
    const positions = new Map(await sampleStarts(this.#cluster, topic, ends))
    const append = async (records: Iterable<BatchReader>) => {
      for (const record of records) await decoder.decode(record)
    }
    await readTopic(this.#cluster, { topic, positions, append }, ends, ALL_TIME)
    if (decoder.fields().size === 0) await decoder.addLatestSchema()
    return decoder.fields()
  }

  /** The end of a watch's range can advance, so it keeps the later records too. */
  #keptUntilMs({ untilMs }: TimeRange): number {
    return this.#options.isRepeated ? Number.POSITIVE_INFINITY : untilMs
  }
}

/** DuckDB's errors are plain Errors, whose messages quote the SQL. */
const rethrow =
  (exitCode: number) =>
  (cause: unknown): never => {
    if (cause instanceof UserError) throw cause
    const message = messageOf(cause).replace(/^Failed to extract statements: /, '')
    const hint = DECIMAL_OVERFLOW.test(message) ? OVERFLOW_HINT : ''
    throw new UserError(message + hint, exitCode, { cause })
  }
