/** Formats the parts that the generated pages share. */

export function generatedFrom(source: string): string {
  return `The page is generated from \`${source}\` by \`npm run docs:write\`.`
}

/** Escapes what Markdown would take for an HTML tag, except in code spans. */
export function prose(text: string): string {
  return text.replace(/`[^`]*`|</g, (found) => (found === '<' ? '&lt;' : found))
}

export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const cell = (text: string) => prose(text).replaceAll('|', '\\|').replaceAll(/\s+/g, ' ')
  const lines = [head, head.map(() => '---'), ...rows].map((row) => row.map(cell).join(' | '))
  return lines.map((line) => `| ${line} |`).join('\n')
}
