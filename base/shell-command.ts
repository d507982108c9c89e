/** Builds the commands that Odradek prints. Names come from clients, and users paste commands. */

/** Quotes a word. Only Windows gets double quotes, which cmd.exe needs, but JSON would escape. */
function quote(word: string): string {
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(word)) return word
  // PowerShell and Git Bash interpret these characters within double quotes.
  const isForWindows = globalThis.process?.platform === 'win32' && !/["“”„$`!]|\\$/.test(word)
  return isForWindows ? `"${word}"` : `'${word.replaceAll("'", `'\\''`)}'`
}

/**
 * Returns `PROGRAM NAMES OPTIONS`, or an empty string if a word has control characters, which
 * cannot be displayed or pasted faithfully. `program` includes subcommands: `odradek topic alter`.
 */
export function commandOf(
  program: string,
  names: readonly (string | number)[],
  options: readonly (string | number)[] = [],
): string {
  const looksLikeOption = names.some((name) => String(name).startsWith('-'))
  const rest = looksLikeOption ? [...options, '--', ...names] : [...names, ...options]
  const words = [...program.split(' '), ...rest.map(String)]
  return words.some((word) => /[\p{Cc}\p{Cf}]/u.test(word)) ? '' : words.map(quote).join(' ')
}
