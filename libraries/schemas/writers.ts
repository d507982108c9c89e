/** Loads the schemas with which the records of a codec were written. */
import { delay } from '../../base/clock.ts'
import { messageOf, UserError } from '../../base/errors.ts'
import { realClock } from '../../base/real/clock.ts'
import { NotReadyError } from '../client/topics/codec.ts'
import type { Catalog } from './catalog.ts'
import type { ParsedSchema } from './formats.ts'
import type { SchemaKey } from './framing.ts'
import { isPermanent } from './rest-types.ts'
import { InvalidSchemaError } from './schema.ts'

const RETRY_MS = 1000
/** Rejections that are further apart than this are separate incidents. */
const SERIES_GAP_MS = 60_000
/** How long an ID counts as unknown, and how many lookups a codec remembers. */
const MISSING_MS = 10_000
const KNOWN_MAX = 1000

type Lookup =
  | { readonly schema: ParsedSchema }
  /** A record with this schema cannot be decoded. */
  | { readonly problem: string; readonly untilMs: number }
  | { readonly notReady: NotReadyError }

export class Writers {
  readonly #catalog: Catalog
  readonly #subject: string
  readonly #known: ReadonlyMap<SchemaKey, ParsedSchema>
  readonly #lookups = new Map<SchemaKey, Lookup>()
  /** The monotonic times of the first and the last of the current series of rejections. */
  readonly #rejections = new Map<SchemaKey, { firstMs: number; lastMs: number }>()

  constructor(catalog: Catalog, subject: string, known: ReadonlyMap<SchemaKey, ParsedSchema>) {
    this.#catalog = catalog
    this.#subject = subject
    this.#known = known
  }

  /** Throws NotReadyError until the registry has returned the schema or reported it missing. */
  get(key: SchemaKey): ParsedSchema {
    const known = this.#known.get(key)
    if (known !== undefined) return known
    const lookup = this.#lookups.get(key)
    if (lookup !== undefined && 'schema' in lookup) return lookup.schema
    if (lookup !== undefined && 'notReady' in lookup) throw lookup.notReady
    if (lookup !== undefined && realClock.monotonicMs() < lookup.untilMs) {
      throw new Error(lookup.problem)
    }
    if (this.#lookups.size >= KNOWN_MAX) this.#lookups.delete(this.#lookups.keys().next().value!)
    const attempt = this.#load(key)
    // Not every caller waits for the attempt.
    attempt.catch(() => {})
    const notReady = new NotReadyError(`schema ${key} is being loaded`, attempt, () =>
      this.load(key),
    )
    this.#lookups.set(key, { notReady })
    throw notReady
  }

  /** Works like `get`, but does not throw for a schema that cannot be used. */
  load(key: SchemaKey): void {
    try {
      this.get(key)
    } catch (error) {
      if (error instanceof NotReadyError) throw error
    }
  }

  /**
   * Resolves with the reason if the registry is unavailable. Rejects if it has rejected this
   * program for a minute, because neither waiting nor skipping the record would help.
   */
  async #load(key: SchemaKey): Promise<string | undefined> {
    try {
      this.#lookups.set(key, await this.#lookUp(key))
      this.#rejections.delete(key)
      return undefined
    } catch (cause) {
      const reason = `cannot load schema ${key}: ${messageOf(cause)}`
      const isFinal = isPermanent(cause) && this.#rejectedForMs(key) >= this.#catalog.rejectedMsMax
      if (!isFinal) await delay(realClock, RETRY_MS)
      this.#lookups.delete(key)
      if (isFinal) throw new UserError(reason, undefined, { cause })
      return reason
    }
  }

  /** Notes a rejection, and returns how long its series has lasted. */
  #rejectedForMs(key: SchemaKey): number {
    const nowMs = realClock.monotonicMs()
    const series = this.#rejections.get(key)
    const firstMs = series && nowMs - series.lastMs < SERIES_GAP_MS ? series.firstMs : nowMs
    this.#rejections.set(key, { firstMs, lastMs: nowMs })
    return nowMs - firstMs
  }

  async #lookUp(key: SchemaKey): Promise<Lookup> {
    const unusable = (problem: string) => ({
      problem,
      untilMs: realClock.monotonicMs() + MISSING_MS,
    })
    try {
      const schema = await this.#catalog.schema(key)
      return schema ? { schema } : unusable(`the registry has no schema ${key}`)
    } catch (error) {
      if (error instanceof InvalidSchemaError)
        return unusable(`schema ${key} is invalid: ${error.message}`)
      if (!isPermanent(error) || !(await this.#isForeign(key))) throw error
      return unusable(`schema ${key} is not a version of ${this.#subject}, and may not be read`)
    }
  }

  /** Whether the program may read its own subject but not this schema, which is then foreign. */
  async #isForeign(key: SchemaKey): Promise<boolean> {
    const { client } = this.#catalog
    await client.versions(this.#subject)
    return client.schema(key).then(
      () => false,
      (error: unknown) => {
        if (isPermanent(error)) return true
        throw error
      },
    )
  }
}
