/** Finds the text in CSV that a spreadsheet would run as a formula. */
import { statSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { endOf, type Token } from './tokens.ts'

const NUMBER = String.raw`[+-][ .]?\d[\d., ]*(?:[eE][+-]?\d+|%)?`
/** Signs alone and signed numbers are harmless. So is `@`, unless a call or a link follows. */
const formulaUpTo = (end: string) =>
  `(?:@(?:(?!${end})[^(|])*[(|]|(?!(?:[=+-]+|${NUMBER})(?:${end}))[=+-])`
const FORMULA = new RegExp(String.raw`^\s*${formulaUpTo('$')}`)
const UNQUOTED = formulaUpTo(String.raw`[",;|\t\r\n\]}]|$`)
const FORMULA_CELL = new RegExp(
  String.raw`[,;|\t\n](?:" *${formulaUpTo('"(?!")|$')}| *${UNQUOTED})`,
)
const OVERLAP_LENGTH = 64

export const isFormula = (text: string): boolean => FORMULA.test(text)

/** Returns a warning if a statement that has run is a COPY to CSV with such text. */
export async function copyWarnings(statement: readonly Token[]): Promise<string[]> {
  if (statement[0]!.word !== 'copy') return []
  const rest = statement.slice(statement[1]!.word === '(' ? endOf(statement, 2) : 1)
  const after = (word: string) => rest.find((_, at) => rest[at - 1]?.word === word)?.value
  const path = after('to')
  if (
    path === undefined ||
    /parquet|json|blob/i.test(after('format') ?? /\.\w+(?=(\.gz|\.zst)?$)/.exec(path)?.[0] ?? '')
  )
    return []
  const isCompressed = /\.(gz|zst)$/.test(path) || after('compression') !== undefined
  const isReadable =
    !isCompressed &&
    !path.startsWith('/dev/') &&
    statSync(path, { throwIfNoEntry: false })?.isFile()
  if (isReadable && !(await hasFormula(path).catch(() => true))) return []
  const subject = isReadable ? `${path} has` : 'the output of COPY may have'
  return [`warning: ${subject} text that a spreadsheet would run; use -o csv, or pass --exact`]
}

async function hasFormula(path: string): Promise<boolean> {
  let text = '\n'
  // On Windows, the next statement cannot replace the file until it is closed.
  await using file = await open(path)
  for await (const chunk of file.createReadStream({ encoding: 'latin1' })) {
    text = text.slice(-OVERLAP_LENGTH) + chunk
    if (FORMULA_CELL.test(text)) return true
  }
  return false
}
