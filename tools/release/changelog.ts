/** Validates CHANGELOG.md for a release, which needs its own dated, non-empty section. */

const HEADING = /^## (\d+\.\d+\.\d+) \((.+)\)$/
const DATE = /^\d{4}-\d{2}-\d{2}$/
/** The allowed subsection headings. Entries may also appear before the first one. */
const SECTIONS: ReadonlySet<string> = new Set([
  'Upgrade',
  'Safety',
  'Performance',
  'Features',
  'Internals',
])

export interface Section {
  readonly version: string
  /** A date, or 'not released'. */
  readonly state: string
  readonly lines: readonly string[]
}

/** Returns the release sections in file order, newest first. */
export function sectionsOf(text: string): Section[] {
  const sections: { version: string; state: string; lines: string[] }[] = []
  for (const line of text.split('\n')) {
    const match = HEADING.exec(line)
    if (match !== null) sections.push({ version: match[1]!, state: match[2]!, lines: [] })
    else sections.at(-1)?.lines.push(line)
  }
  return sections
}

/** Returns a message for each problem that prevents the release of `version`. */
export function problemsWith(text: string, version: string): string[] {
  const sections = sectionsOf(text)
  const [newest] = sections
  if (newest === undefined || newest.version !== version) {
    return [`CHANGELOG.md begins with ${newest?.version ?? 'no release'}, not with ${version}`]
  }
  const problems: string[] = []
  if (!DATE.test(newest.state)) {
    problems.push(
      `CHANGELOG.md: write the date of the release, such as 2026-03-01, ` +
        `in place of '${newest.state}'`,
    )
  }
  const headings = newest.lines.filter((line) => line.startsWith('### '))
  for (const heading of headings) {
    const name = heading.slice(4)
    if (!SECTIONS.has(name)) problems.push(`CHANGELOG.md: '${name}' is no section of a release`)
  }
  if (!newest.lines.some((line) => line.startsWith('- '))) {
    problems.push(`CHANGELOG.md says nothing about ${version}`)
  }
  const doubled = sections.filter((one) => one.version === version).length > 1
  if (doubled) problems.push(`CHANGELOG.md has two sections of ${version}`)
  return problems
}
