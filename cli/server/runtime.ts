/** Checks the JavaScript runtime. */
import { UserError } from '../../base/errors.ts'

/** Throws UserError if the runtime cannot run a node. Other commands do not require Node.js. */
export function expectNodeJs(versions: Readonly<Record<string, string | undefined>>): void {
  const { bun } = versions
  if (bun === undefined) return
  throw new UserError(`the server requires Node.js, but this is Bun ${bun}; start it with node`)
}
