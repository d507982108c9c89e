/** Runs SQL in which topics are tables, and reads each topic when a statement first needs it. */

import { join } from 'node:path'
import type { DuckDBConnection } from '@duckdb/node-api'
import { messageOf, UserError } from '../../base/errors.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { readMetadata } from '../../libraries/client/admin/topics.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import type { ConsumedRecord } from '../../libraries/client/fetcher.ts'
import type { ValueType } from '../../libraries/schemas/value-type.ts'
import { EXIT } from '../client/session.ts'
import { ALL_TIME, type TimeRange } from '../client/time-range.ts'
import { type Database, isRepeatable } from './duckdb.ts'
import type { RecordDecoder } from './record-decoder.ts'
import { printResult, type ResultFormat, type StartedResult } from './result-output.ts'
import { endsOf, type Offsets, readTopic, sampleStarts } from './topic-reader.ts'
import { TopicTable } from './topic-table.ts'

const MISSING_TABLE = /Table with name "?(.+?)"? does not exist/
const OUT_OF_MEMORY = /^Out of Memory Error: (?!failed to offload)/

export interface QueryOptions {
  readonly sql: string
  /** The topics of which only the newest record of each key is wanted. */
  readonly latest: readonly string[]
  readonly format: ResultFormat
  readonly isRepeated: boolean
  decoderOf(topic: string): Promise<RecordDecoder>
}

export class Query {
  readonly #cluster: Cluster
  readonly #database: Database
  readonly #options: QueryOptions
  /** By the name in lower case, because SQL ignores case. */
  readonly #tables = new Map<string, TopicTable>()
  /** The topics that the SQL could name, with their ends at the start of this run. */
  #ends = new Map<string, Promise<Offsets>>()
  readonly #topicIds = new Map<string, string>()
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
    const { sql, format } = this.#options
    const { count } = await connection.extractStatements(sql).catch(rethrow(EXIT.usage))
    await this.#findEnds()
    for (const table of this.#tables.values()) await this.#update(connection, table)
    this.#checkLatest([...this.#ends.keys()])
    // DuckDB would take a name such as "events.json" for a file.
    const dotted = [...this.#ends.keys()].filter(
      (one) => one.includes('.') && sql.includes(`"${one}"`),
    )
    for (const name of [...connection.getTableNames(sql, false), ...dotted]) {
      await this.#add(connection, name)
    }
    for (let at = 0; at < count - 1; at++) await this.#execute(connection, at, false)
    const started = await this.#execute(connection, count - 1, true)
    return printResult(started, format, prefix)
      .catch(rethrow(EXIT.failure))
      .finally(() => started.result.closeSync())
  }

  #checkLatest(topics: readonly string[]): void {
    const unused = this.#options.latest.find((topic) => !topics.includes(topic))
    if (unused === undefined) return
    throw new UserError(`--latest names ${unused}, which is not a topic of this query`, EXIT.usage)
  }

  /** The topics whose columns are not known, because none of their records has fields. */
  fieldless(): string[] {
    const tables = [...this.#tables.values()]
    return tables
      .filter((one) => one.lacksFields && !one.usualFields?.size)
      .map(({ topic }) => topic)
  }

  warnings(): string[] {
    return [...this.#tables.values()].flatMap(({ topic, decoder }) =>
      decoder.warnings().map((line) => `warning: ${topic}: ${line}`),
    )
  }

  /** Looks up all ends before any topic is read, so that they belong to one moment. */
  async #findEnds(): Promise<void> {
    const requests = remoteRequests(this.#cluster)
    const { topics } = await requests.retried(() => readMetadata(requests, null))
    for (const { name, topicId } of topics) {
      const isRead = this.#tables.get(name!.toLowerCase())?.topic === name
      if (isRead && this.#topicIds.get(name!) !== topicId) {
        throw new UserError(`topic ${name} was deleted and created again`, EXIT.notFound)
      }
      this.#topicIds.set(name!, topicId)
    }
    const sql = this.#options.sql.toLowerCase()
    const names = topics.map(({ name }) => name!).filter((one) => sql.includes(one.toLowerCase()))
    this.#ends = new Map(names.map((topic) => [topic, endsOf(this.#cluster, topic)]))
    // An error matters only if the word turns out to be the name of a table.
    await Promise.allSettled(this.#ends.values())
  }

  /** DuckDB cannot list the tables of some statements, such as a join with USING, in advance. */
  async #execute(
    connection: DuckDBConnection,
    at: number,
    isLast: boolean,
  ): Promise<StartedResult> {
    for (;;) {
      // Preparing a statement uses it up, even if that fails.
      const statements = await connection.extractStatements(this.#options.sql)
      let exitCode: number = EXIT.usage
      try {
        return await this.#database.execute(async () => {
          const prepared = await statements.prepare(at)
          exitCode = EXIT.failure
          try {
            if (isLast) this.#checkLatest([...this.#tables.values()].map(({ topic }) => topic))
            const result = await (isLast ? prepared.stream() : prepared.run())
            return { result, firstChunk: await result.fetchChunk() }
          } finally {
            // This also removes the files of a COPY that has failed.
            prepared.destroySync()
          }
        })
      } catch (error) {
        const mayRepeat = OUT_OF_MEMORY.test(messageOf(error)) && isRepeatable(this.#options.sql)
        if (mayRepeat && (await this.#database.raiseMemoryLimit())) continue
        const name = MISSING_TABLE.exec(messageOf(error))?.[1]
        if (name === undefined) rethrow(exitCode)(error)
        else if (!(await this.#add(connection, name))) {
          const message = this.#ends.has(name)
            ? `write the name of topic ${name} in double quotes`
            : `topic ${name} does not exist, or you may not describe it`
          throw new UserError(message, EXIT.notFound, { cause: error })
        }
      }
    }
  }

  /** Resolves to false if the name is not that of a further topic. */
  async #add(connection: DuckDBConnection, name: string): Promise<boolean> {
    const key = name.toLowerCase()
    const similar = [...this.#ends.keys()].filter((one) => one.toLowerCase() === key)
    const spelled = similar.filter((one) => this.#options.sql.includes(one))
    if (similar.length > 1 && spelled.length !== 1) {
      const message = `SQL ignores case, so a query must name exactly one of ${similar.join(', ')}`
      throw new UserError(message, EXIT.usage)
    }
    const topic = spelled[0] ?? similar[0]
    if (topic === undefined || this.#tables.has(key)) return false
    const table = new TopicTable({
      topic,
      prefix: join(this.#database.directory, `topic-${this.#tables.size}-`),
      decoder: await this.#options.decoderOf(topic),
      isLatest: this.#options.latest.includes(topic),
    })
    this.#tables.set(key, table)
    await this.#update(connection, table)
    return true
  }

  async #update(connection: DuckDBConnection, table: TopicTable): Promise<void> {
    const ends = await this.#ends.get(table.topic)
    if (ends === undefined) throw new UserError(`topic ${table.topic} was deleted`, EXIT.notFound)
    const range = table.isLatest ? ALL_TIME : this.#range
    await readTopic(this.#cluster, table, ends, { ...range, untilMs: this.#keptUntilMs(range) })
    table.dropBefore(range.sinceMs)
    if (table.lacksFields && !table.usualFields?.size) {
      table.usualFields = await this.#usualFields(table.topic, ends)
    }
    await table.define(connection, range, this.#options.sql)
  }

  /** A range without records has the columns of the newest records or of the latest schema. */
  async #usualFields(topic: string, ends: Offsets): Promise<ReadonlyMap<string, ValueType>> {
    const decoder = await this.#options.decoderOf(topic)
    const positions = new Map(await sampleStarts(this.#cluster, topic, ends))
    const append = async (records: Iterable<ConsumedRecord>) => {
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
    throw new UserError(message, exitCode, { cause })
  }
