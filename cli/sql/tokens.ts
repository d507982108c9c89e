/**
 * Finds the tables and input files of a query from its tokens. Binding the query would find them
 * too, but that reads its files, and fails while a topic has no view.
 */
import type { DuckDBConnection } from '@duckdb/node-api'

export interface Token {
  /** The role that DuckDB's parser gives the token, such as TABLE_NAME or COLUMN_NAME. */
  readonly type: string
  /** The text in lower case. */
  readonly word: string
  /** The text without its quotes. */
  readonly value: string
  /** The position in the UTF-8 bytes of the query. */
  readonly start: number
  readonly end: number
}

/** The functions and pragmas whose first argument names a table, or a list of tables. */
const TAKES_TABLE = /^(query_table|histogram(_values)?|(pragma_)?(table_info|show))$/

/** The parser gives no roles after a comment or an empty statement, so those are blanked first. */
export async function tokensOf(connection: DuckDBConnection, sql: string): Promise<Token[]> {
  const bytes = Buffer.from(sql)
  const read = async () => {
    const result = await connection.runAndReadAll('FROM sql_tokenize($1)', [bytes.toString()])
    return result
      .getRows()
      .map(([start, type, text]) => tokenOf(Number(start), `${type}`, `${text}`))
  }
  let previous = ';'
  for (const { type, word, start, end } of await read()) {
    if (type === 'COMMENT' || (word === ';' && previous === ';')) bytes.fill(' ', start, end)
    else previous = word
  }
  return read()
}

function tokenOf(start: number, type: string, text: string): Token {
  const [, quote = '', value = text] = /^e?(['"]|\$\w*\$)(.*)\1$/is.exec(text) ?? []
  const end = start + Buffer.byteLength(text)
  return {
    type,
    word: text.toLowerCase(),
    value: value.replaceAll(quote + quote, quote),
    start,
    end,
  }
}

/** Returns the names of the tables that the query uses and does not define. */
export function tableNames(tokens: readonly Token[]): string[] {
  const wordAt = (at: number) => tokens[at]?.word ?? ''
  const defined: { name: string; from: number; to: number }[] = []
  const isDefined = (name: string, at: number) =>
    defined.some((one) => one.name === name && one.from < at && at < one.to)
  const names: string[] = []
  let recursiveUntil = 0
  for (const [at, { type, word, value }] of tokens.entries()) {
    const [name, before] = [value.toLowerCase(), wordAt(at - 1)]
    if (word === 'recursive') recursiveUntil = endOf(tokens, at)
    if (TAKES_TABLE.test(word) && (type === 'TABLE_FUNCTION' || before === 'pragma')) {
      const [first = []] = argumentsOf(tokens, at)
      const tables = first.filter((one) => !/^[[,\]]$/.test(one.word)).map((one) => one.value)
      names.push(...tables.filter((table) => !isDefined(table.toLowerCase(), at)))
    }
    const body = /^(with|recursive|,)$/.test(before) ? bodyOfCte(tokens, at) : undefined
    if (body !== undefined) {
      // A CTE hides a table only after its own body, or after the UNION of a recursive one.
      let from = endOf(tokens, body)
      for (let inner = body; at < recursiveUntil && inner < from; inner++) {
        if (wordAt(inner) === 'union') from = inner
      }
      defined.push({ name, from, to: endOf(tokens, at) })
    } else if (type === 'IDENTIFIER' && /^(table|view|exists|to)$/.test(before)) {
      defined.push({ name, from: endOf(tokens, at), to: tokens.length })
    } else if (
      type === (before === 'show' ? 'SETTING_NAME' : 'TABLE_NAME') &&
      wordAt(at + 1) !== '.'
    ) {
      const isHidden =
        before === '.' ? !/^(main|memory)$/i.test(tokens[at - 2]!.value) : isDefined(name, at)
      if (!isHidden) names.push(value)
    }
  }
  return names
}

/** Returns the tokens of each statement, without its semicolon. */
export function statementsOf(tokens: readonly Token[]): Token[][] {
  const statements: Token[][] = [[]]
  for (const token of tokens) {
    if (token.word === ';') statements.push([])
    else if (token.word !== '') statements.at(-1)!.push(token)
  }
  return statements.filter((one) => one.length > 0)
}

export const isQuoted = ({ word }: Token): boolean => /['"$]$/.test(word)

/** Returns the expressions that can be the paths of files which a statement reads, in order. */
export function inputExpressions(tokens: readonly Token[]): Token[][] {
  const expressions = tokens.flatMap((token, at) => {
    const before = tokens[at - 1]?.word
    if (token.type === 'TABLE_FUNCTION' || before === 'execute') return argumentsOf(tokens, at)
    const isInput = token.type === 'TABLE_NAME' || before === 'from'
    return isInput && isQuoted(token) ? [[token]] : []
  })
  return expressions.sort((a, b) => a[0]!.start - b[0]!.start)
}

/** Returns the arguments of the function that is named at this index, without their names. */
function argumentsOf(tokens: readonly Token[], name: number): Token[][] {
  if (tokens[name + 1]?.word !== '(') return []
  const all: Token[][] = [[]]
  let depth = 0
  for (const token of tokens.slice(name + 2, endOf(tokens, name + 2))) {
    if (/^[([{]$/.test(token.word)) depth++
    if (/^[)\]}]$/.test(token.word)) depth--
    if (depth === 0 && token.word === ',') all.push([])
    else if (depth === 0 && /^(:?=|=>)$/.test(token.word)) all.at(-1)!.length = 0
    else all.at(-1)!.push(token)
  }
  return all.filter((one) => one.length > 0)
}

/** If a CTE is named at this index, returns the index of the first token in its body. */
function bodyOfCte(tokens: readonly Token[], name: number): number | undefined {
  for (let at = name + 1, hasAs = false; at < tokens.length; at++) {
    const { word } = tokens[at]!
    if (word === '(' && hasAs) return at + 1
    if (word === '(') at = endOf(tokens, at + 1)
    else if (word === 'as') hasAs = true
    else if (!/^(using|key|not|materialized)$/.test(word)) break
  }
  return undefined
}

/** Returns the index of the parenthesis or semicolon that ends the scope of the token at `from`. */
export function endOf(tokens: readonly Token[], from: number): number {
  for (let at = from, depth = 0; at < tokens.length; at++) {
    const { word } = tokens[at]!
    if (word === '(') depth++
    if (word === ';' || (word === ')' && depth-- === 0)) return at
  }
  return tokens.length
}
