/** Compares two texts line by line. */

export interface DiffLine {
  readonly change: 'same' | 'added' | 'removed'
  readonly text: string
}

/** Beyond this many pairs of lines, the part that differs is shown as replaced entirely. */
const PAIRS_MAX = 16_000_000

/** The unchanged lines that stay visible next to a change. */
const CONTEXT_LINES = 3

/** Splits a diff into sections, of which those that are far from any change are folded. */
export function sectionsOf(lines: readonly DiffLine[]): { isFolded: boolean; lines: DiffLine[] }[] {
  const sections: { isFolded: boolean; lines: DiffLine[] }[] = []
  for (const [at, line] of lines.entries()) {
    const near = lines.slice(Math.max(0, at - CONTEXT_LINES), at + CONTEXT_LINES + 1)
    const isFolded = near.every(({ change }) => change === 'same')
    if (sections.at(-1)?.isFolded === isFolded) sections.at(-1)!.lines.push(line)
    else sections.push({ isFolded, lines: [line] })
  }
  // A fold takes a line itself.
  return sections.map((one) =>
    one.lines.length > CONTEXT_LINES ? one : { ...one, isFolded: false },
  )
}

/** A line of JSON gains a comma when another follows it, which is not a change. */
const keyOf = (line: string) => line.replace(/,$/, '')

/** Keeps a longest common subsequence. Unchanged lines have their text from `after`. */
export function diffLines(before: readonly string[], after: readonly string[]): DiffLine[] {
  const [a, b] = [before.map(keyOf), after.map(keyOf)]
  let [start, endA, endB] = [0, a.length, b.length]
  while (start < endA && start < endB && a[start] === b[start]) start++
  for (; endA > start && endB > start && a[endA - 1] === b[endB - 1]; endA--) endB--
  const width = endB - start + 1
  const size = (endA - start + 1) * width
  const common = new Uint16Array(size <= PAIRS_MAX ? size : 0)
  const indexOf = (i: number, j: number) => (i - start) * width + j - start
  const commonFrom = (i: number, j: number) => common[indexOf(i, j)] ?? 0
  for (let i = endA - 1; i >= start && common.length > 0; i--) {
    for (let j = endB - 1; j >= start; j--) {
      common[indexOf(i, j)] =
        a[i] === b[j]
          ? commonFrom(i + 1, j + 1) + 1
          : Math.max(commonFrom(i + 1, j), commonFrom(i, j + 1))
    }
  }
  const same = (text: string): DiffLine => ({ change: 'same', text })
  const lines = after.slice(0, start).map(same)
  for (let [i, j] = [start, start]; i < endA || j < endB;) {
    if (i < endA && j < endB && a[i] === b[j]) {
      lines.push(same(after[j++]!))
      i++
    } else if (j === endB || (i < endA && commonFrom(i + 1, j) >= commonFrom(i, j + 1))) {
      lines.push({ change: 'removed', text: before[i++]! })
    } else lines.push({ change: 'added', text: after[j++]! })
  }
  return lines.concat(after.slice(endB).map(same))
}
