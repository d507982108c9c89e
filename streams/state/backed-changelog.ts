/**
 * The changelog of a table whose topic loses old records to retention. The application copies the
 * table's rows to a compacted topic, the backup, and a store that is rebuilt begins with those.
 */
import type { Changelog, Changes } from './changelog.ts'

export class BackedChangelog implements Changelog {
  readonly name: string
  readonly id: string
  readonly #topic: Changelog
  readonly #backup: Changelog
  #start = 0

  constructor(topic: Changelog, backup: Changelog) {
    this.name = topic.name
    this.id = topic.id
    this.#topic = topic
    this.#backup = backup
  }

  async start(): Promise<number> {
    this.#start = await this.#topic.start()
    return this.#start
  }

  end(): Promise<number> {
    return this.#topic.end()
  }

  /**
   * The backup has the rows as of the committed offset. Replaying the topic's remaining records up
   * to that offset on top of it gives the same rows, and adds those that the backup lacks.
   */
  async *read(from: number, to: number): AsyncGenerator<Changes> {
    if (from === this.#start) {
      const offset = Math.min(from, to)
      for await (const { changes } of readAll(this.#backup)) yield { changes, offset }
    }
    yield* this.#topic.read(from, to)
  }
}

/** Whether a changelog has no committed record. */
export async function isEmpty(changelog: Changelog): Promise<boolean> {
  for await (const { changes } of readAll(changelog)) if (changes.size > 0) return false
  return true
}

async function* readAll(changelog: Changelog): AsyncGenerator<Changes> {
  yield* changelog.read(await changelog.start(), await changelog.end())
}
