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
/** The work for a group depends on what it stores, of which this much counts as an element. */
const BYTES_PER_ELEMENT = 256

type Broker = HandlerContext['broker']
type Message = Readonly<Record<string, unknown>>
type Entry = string | { readonly groupId: string }

const entriesOf = ({ portions }: Api, request: unknown) =>
  (request as Message)[portions!.list] as readonly Entry[]

/** Counts a list element and those below it. */
function elementsIn(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 1
  let count = 1
  for (const field of Object.values(value)) {
    if (Array.isArray(field)) for (const element of field) count += elementsIn(element)
  }
  return count
}

const idOf = (entry: Entry) => (typeof entry === 'string' ? entry : entry.groupId)

function* portionsOf(api: Api, request: unknown, { groups }: Broker): Generator<Entry[]> {
  let portion: Entry[] = []
  let elements = 0
  for (const entry of entriesOf(api, request)) {
    if (elements >= PORTION_ELEMENTS) {
      yield portion
      portion = []
      elements = 0
    }
    portion.push(entry)
    const storedBytes = api.portions!.readsGroups ? groups.sizeOf(idOf(entry)) : 0
    elements += Math.max(elementsIn(entry), storedBytes / BYTES_PER_ELEMENT)
  }
  yield portion
}

export function needsPortions(api: Api, request: unknown, broker: Broker): boolean {
  if (api.portions === undefined) return false
  const [first] = portionsOf(api, request, broker)
  return first!.length < entriesOf(api, request).length
}

/**
 * Passes each portion to `handle` in a turn of its own, and joins the results. The limits on names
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
  const isNew = (entry: Entry) => seen.size < seen.add(idOf(entry)).size
  let repeats = 0
  let response: Message = {}
  await nextTurn(deps.clock)
  for (const portion of portionsOf(api, request, context.broker)) {
    countNames({ portion }, deps.longestTextBytes)
    const distinct = duplicates === 'allowed' ? portion : portion.filter(isNew)
    if (duplicates === 'limited') repeats += portion.length - distinct.length
    const part = { ...(request as Message), [list]: duplicates === 'dropped' ? distinct : portion }
    const message = repeatsMessage('entries', repeats)
    response = (
      message === undefined
        ? await deps.handle(part)
        : api.errorResponse!(context, part, { errorCode: INVALID_REQUEST, message })
    ) as Message
    for (const result of response[results] as readonly unknown[]) joined.push(result)
    await nextTurn(deps.clock)
  }
  return { ...response, [results]: joined.finish() }
}
