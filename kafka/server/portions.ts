/**
 * Handles a request with a long list of groups or transactional IDs as a series of small requests.
 * A client may send back all that a listing has returned, which is too much for one turn of the
 * event loop, and too much to keep on the heap.
 */
import type { Clock } from '../../base/clock.ts'
import { nextTurn } from '../../base/slices.ts'
import { EncodedArray } from '../../base/wire/encoded-array.ts'
import { INVALID_REQUEST } from '../../base/wire/errors.ts'
import type { Api, HandlerContext } from '../api/define.ts'
import { nameWorkCounter, repeatsMessage } from '../api/request-limits.ts'

/** A portion ends once it has this many list elements, including nested ones. */
const PORTION_ELEMENTS = 500
/**
 * A group or a transaction can have state for every partition. A handler gets this many at a time,
 * so its memory is about that of the partitions themselves, whatever the entries store.
 */
const STATEFUL_ENTRIES = 16
/** A larger request may have many nested elements, even if its list is short. */
const SMALL_FRAME_BYTES = 16 * 1024

type Message = Readonly<Record<string, unknown>>
type Entry = string | { readonly groupId: string }

const entriesOf = ({ portions }: Api, request: unknown) =>
  (request as Message)[portions!.list] as readonly Entry[]

const lengthMaxOf = ({ portions }: Api) =>
  portions!.isStateless ? PORTION_ELEMENTS : STATEFUL_ENTRIES

/** Counts a list element and those below it. */
function elementsIn(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 1
  let count = 1
  for (const field of Object.values(value)) {
    if (Array.isArray(field)) for (const element of field) count += elementsIn(element)
  }
  return count
}

function* portionsOf(entries: readonly Entry[]): Generator<Entry[]> {
  let portion: Entry[] = []
  let elements = 0
  for (const entry of entries) {
    if (elements >= PORTION_ELEMENTS) {
      yield portion
      portion = []
      elements = 0
    }
    portion.push(entry)
    elements += elementsIn(entry)
  }
  yield portion
}

export function needsPortions(api: Api, request: unknown, frameBytes: number): boolean {
  if (api.portions === undefined) return false
  const { length } = entriesOf(api, request)
  return length > lengthMaxOf(api) || (length > 1 && frameBytes > SMALL_FRAME_BYTES)
}

/**
 * Passes each portion to `handle` in turns of its own, and joins the results. The limits on names
 * and duplicates apply to the whole request, from the portion that exceeds them.
 */
export async function handleInPortions(
  api: Api,
  context: HandlerContext,
  request: unknown,
  deps: {
    readonly clock: Clock
    readonly longestTextBytes: number
    handle(part: unknown): unknown
  },
): Promise<unknown> {
  const { list, results, duplicates } = api.portions!
  const joined = new EncodedArray(api, context.apiVersion, results)
  const countNames = nameWorkCounter()
  const seen = new Set<string>()
  const isNew = (entry: Entry) =>
    seen.size < seen.add(typeof entry === 'string' ? entry : entry.groupId).size
  let repeats = 0
  let response: Message = {}
  await nextTurn(deps.clock)
  for (const portion of portionsOf(entriesOf(api, request))) {
    countNames({ portion }, deps.longestTextBytes)
    const distinct = duplicates === 'allowed' ? portion : portion.filter(isNew)
    if (duplicates === 'limited') repeats += portion.length - distinct.length
    const entries = duplicates === 'dropped' ? distinct : portion
    const message = repeatsMessage('entries', repeats)
    while (entries.length > 0) {
      const part = { ...(request as Message), [list]: entries.splice(0, lengthMaxOf(api)) }
      response = (
        message === undefined
          ? await deps.handle(part)
          : api.errorResponse!(context, part, { errorCode: INVALID_REQUEST, message })
      ) as Message
      for (const result of response[results] as readonly unknown[]) joined.push(result)
      if (entries.length > 0) await nextTurn(deps.clock)
    }
    await nextTurn(deps.clock)
  }
  return { ...response, [results]: joined.finish() }
}
