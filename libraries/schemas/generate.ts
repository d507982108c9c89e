/** Turns source into a function. Text from a schema enters the source only through `literal`. */

/** A JSON string is a JavaScript string with the same value, whatever it contains. */
export const literal = (name: string): string => JSON.stringify(name)

let generatedCount = 0

/** Returns the function in `source`, which knows each of `parts` as a constant such as `part0`. */
export function generate<T>(source: string, parts: readonly unknown[], helpers: object): T {
  const constants = parts.map((_, at) => `const part${at} = parts[${at}]`)
  // V8 would share the code of two equal sources, and could then not inline the parts of either.
  const body = [`'use strict' // ${++generatedCount}`, ...constants, `return ${source}`].join('\n')
  return new Function('parts', ...Object.keys(helpers), body)(parts, ...Object.values(helpers))
}
