/** Keeps text that a spreadsheet would run as a formula out of CSV. */
import type { DuckDBConnection } from '@duckdb/node-api'
import { literal } from './sql-types.ts'
import { endOf, statementsOf, tokensOf } from './tokens.ts'

/** DuckDB evaluates these patterns too. `@` is harmless unless a call or a link follows. */
const SUSPECT = /^\s*(@[^(|]*[(|]|[=+-])/
/** Matches signs alone and signed numbers. */
const HARMLESS = /^\s*([=+-]+|[+-][ .]?\d[\d., ]*([eE][+-]?\d+|%)?)$/

export const FORMULA_PROBLEM =
  'has text that a spreadsheet would run as a formula; pass --exact to write it as it is, ' +
  'or use another format'

export const isFormula = (text: string): boolean => SUSPECT.test(text) && !HARMLESS.test(text)

const isFormulaSql = (text: string): string =>
  `regexp_matches(${text}, ${literal(SUSPECT.source)})
    AND NOT regexp_matches(${text}, ${literal(HARMLESS.source)})`

/** Makes a COPY to CSV fail before it writes a formula. Returns any other statement as it is. */
export async function withFormulaCheck(connection: DuckDBConnection, sql: string): Promise<string> {
  const [tokens = []] = statementsOf(await tokensOf(connection, sql))
  if (tokens[0]?.word !== 'copy') return sql
  const open = tokens.findIndex(({ word }) => /^(\(|to|from)$/.test(word))
  const to = tokens[open]?.word === '(' ? endOf(tokens, open + 1) + 1 : open
  if (tokens[to]?.word !== 'to') return sql
  const after = (word: string) => tokens.find((_, at) => at > to && tokens[at - 1]!.word === word)
  const extension = /\.(\w+?)(\.gz|\.zst)?$/.exec(after('to')!.value)?.[1]
  if (/parquet|json|blob/i.test(after('format')?.value ?? extension ?? '')) return sql
  const bytes = Buffer.from(sql)
  const text = (from: number, until: number) =>
    bytes.toString('utf8', tokens[from]!.start, tokens[until - 1]!.end)
  const columns = open === to ? '*' : text(open + 1, to - 1)
  const source = open === 1 ? `* FROM (${columns})` : `${columns} FROM ${text(1, open)}`
  const isText = "regexp_full_match(typeof(COLUMNS(*)), 'VARCHAR|JSON|BLOB|VARIANT|(ENUM|UNION).*')"
  const check = `CASE
    WHEN ${isFormulaSql('alias(COLUMNS(*))')}
      OR ${isText} AND ${isFormulaSql('COLUMNS(*)::VARCHAR')}
    THEN error('column ' || alias(COLUMNS(*)) || ${literal(` ${FORMULA_PROBLEM}`)}) ELSE true END`
  return `COPY (FROM (SELECT ${source}) WHERE ${check})\n${text(to, tokens.length)}`
}
