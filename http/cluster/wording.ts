/** Formats the equivalent commands of changes. */

/** Quotes a word for a POSIX shell. Names come from clients, and users paste these commands. */
function quote(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`
}

/**
 * Returns `odradek SUBCOMMAND NAMES OPTIONS`, or an empty string if a word has control characters,
 * which cannot be displayed or pasted faithfully.
 */
export function commandOf(
  subcommand: string,
  names: readonly string[],
  options: readonly string[] = [],
): string {
  const looksLikeOption = names.some((name) => name.startsWith('-'))
  const words = looksLikeOption ? [...options, '--', ...names] : [...names, ...options]
  if (words.some((word) => /[\p{Cc}\p{Cf}]/u.test(word))) return ''
  return ['odradek', subcommand, ...words.map(quote)].join(' ')
}
