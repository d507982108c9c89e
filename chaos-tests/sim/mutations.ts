/**
 * Applies a deliberate bug to a source file. A comment `// Mutation test: ID` in the product marks
 * the statement to change, and a mutation describes only the shape of the change. Renaming a
 * variable or moving the statement within its file therefore does not affect it.
 */

/** Changes one statement, given with a semicolon. Returns undefined if it has another shape. */
export type Mutation = (statement: string) => string | undefined

export interface Bug {
  /** The ID in the `// Mutation test:` comment above the statement. */
  readonly id: string
  readonly name: string
  /** The module, relative to the repository's root. */
  readonly file: string
  readonly mutation: Mutation
  /** Another module that defines names which the mutation uses. */
  readonly namesFrom?: string
  /** The path of a test that must fail. Omit it if a stored plan does. */
  readonly test?: string
}

/** The marker or the statement of a deliberate bug is no longer in the product. */
export class OutOfDate extends Error {
  override readonly name = 'OutOfDate'
}

export const MARKER = /\/\/ Mutation test: ([a-z0-9, -]+)\n/g

/** In formatted code, a statement continues on the lines that are indented further or close it. */
const STATEMENT = /^( *).*(\n+\1([ )\]}]|else\b).*)*/

/** Returns the `text` of a module with the statement marked `id` mutated. */
export function mutate(text: string, id: string, mutation: Mutation): string {
  const markers = [...text.matchAll(MARKER)].filter((match) => match[1]!.split(', ').includes(id))
  if (markers.length !== 1) throw new OutOfDate(`${id} is marked ${markers.length} times`)
  const start = markers[0]!.index + markers[0]![0].length
  const end = start + STATEMENT.exec(text.slice(start))![0].length
  const statement = `${text.slice(start, end).trimStart()};`
  const mutated = mutation(statement)
  if (mutated === undefined || mutated === statement) {
    throw new OutOfDate(`${id} does not apply to the statement: ${statement}`)
  }
  // A marker can also precede a property or an operand, which must not end with a semicolon.
  return text.slice(0, start) + mutated.replace(/(?<=.);$/s, '') + text.slice(end)
}

/**
 * Replaces the first match of `pattern`, in which each `@` stands for a name such as `this.#end`
 * and everything else is literal. `replacement` refers to the names as `$1`, `$2` and so on.
 */
export function rewrite(pattern: string, replacement: string): Mutation {
  const literal = pattern.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')
  const shape = new RegExp(literal.replaceAll('@', '([\\w#.]+)').replaceAll(' ', '\\s+'))
  return (statement) => (shape.test(statement) ? statement.replace(shape, replacement) : undefined)
}

/** Replaces the whole statement. `$&` in `replacement` is the original. */
export function replaceWith(replacement: string): Mutation {
  return (statement) => statement.replace(/^[\s\S]*$/, replacement)
}

/** Replaces the value that the statement returns or assigns to a constant. */
export function value(replacement: string): Mutation {
  const shape = /^(return|const \w+ =) [\s\S]*;$/
  return (statement) =>
    shape.test(statement) ? statement.replace(shape, `$1 ${replacement};`) : undefined
}

/** Makes the condition of an `if` statement constant. */
function condition(result: boolean): Mutation {
  return (statement) => {
    if (!statement.startsWith('if (')) return undefined
    let depth = 0
    for (let at = 'if '.length; at < statement.length; at++) {
      if (statement[at] === '(') depth++
      else if (statement[at] === ')' && --depth === 0) return `if (${result}${statement.slice(at)}`
    }
    return undefined
  }
}

export const never = condition(false)
export const always = condition(true)
export const omit = replaceWith(';')
