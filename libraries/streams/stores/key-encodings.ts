/** Finds the stored keys that a store's codec would encode differently, and so cannot find. */
import { bytesOf, textOf } from '../../../base/byte-text.ts'
import { UserError } from '../../../base/errors.ts'
import { isPlainJson } from '../../client/topics/codec.ts'
import type { CommittedStore } from '../state/committed-store.ts'
import { handlerKeyOf, isExact } from './foreign-records.ts'
import type { Store } from './store.ts'

/** Whether equal keys can have several encodings. A store's form covers keys with a schema ID. */
export const canHaveSpellings = ({ key }: Store): boolean =>
  !isExact(key) && key.framing === undefined

/**
 * Returns the codec's own encoding of a stored key, if that differs. A codec that changes a key
 * each time it decodes it, as by adding a prefix, has written the stored key itself.
 */
export function otherEncodingOf({ key }: Store, stored: string): string | undefined {
  const encode = (text: string): string => textOf(handlerKeyOf(key, bytesOf(text), []))
  const own = encode(stored)
  return own !== stored && encode(own) === own ? own : undefined
}

/**
 * Throws UserError if a program's key codec has changed so that it misses its own state, as when
 * its schema gains a default. Moving the state would lose it if that change were reverted.
 */
export async function checkKeysAreFound(store: Store, rows: CommittedStore): Promise<void> {
  const hasInputKeys = store.handler !== undefined || store.isCopy
  if (!hasInputKeys || !canHaveSpellings(store) || isPlainJson(store.key)) return
  for await (const [stored] of rows.entries()) {
    const own = otherEncodingOf(store, stored)
    if (own === undefined) continue
    const name = store.handler ?? store.name
    throw new UserError(
      `${name} has stored the key ${bytesOf(stored)}, which its key codec now encodes as ` +
        `${bytesOf(own)}; keep the former codec for keys, or give ${name} a new name`,
    )
  }
}
