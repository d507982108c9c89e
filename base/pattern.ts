/**
 * Regular expressions from clients, in RE2 syntax as in Kafka. RE2 matches in linear time for any
 * pattern, whereas a JavaScript RegExp can backtrack catastrophically.
 */
export interface Pattern {
  /** Returns true if the pattern matches the whole text. */
  matches(text: string): boolean
}

/** Compiles a pattern, or returns undefined if it is invalid. Loads the library on first use. */
export async function patternOf(text: string): Promise<Pattern | undefined> {
  const { RE2JS, RE2JSSyntaxException } = await import('re2js')
  try {
    const pattern = RE2JS.compile(text)
    return { matches: (whole) => pattern.matches(whole) }
  } catch (error) {
    if (error instanceof RE2JSSyntaxException) return undefined
    throw error
  }
}
