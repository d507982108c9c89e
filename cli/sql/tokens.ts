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
  const names: string[] = []
  let recursiveUntil = 0
  for (const [at, { type, word, value }] of tokens.entries()) {
    const [name, before] = [value.toLowerCase(), wordAt(at - 1)]
    if (word === 'recursive') recursiveUntil = endOf(tokens, at)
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
        before === '.'
          ? !/^(main|memory)$/i.test(tokens[at - 2]!.value)
          : defined.some((one) => one.name === name && one.from < at && at < one.to)
      if (!isHidden) names.push(value)
    }
  }
  return names
}

/** Returns the quoted tokens that can be the path of a file which the query reads. */
export function inputPaths(tokens: readonly Token[]): Token[] {
  let argumentsUntil = 0
  return tokens.filter(({ type, word }, at) => {
    if (type === 'TABLE_FUNCTION') argumentsUntil = Math.max(argumentsUntil, endOf(tokens, at + 2))
    const isInput = at < argumentsUntil || type === 'TABLE_NAME' || tokens[at - 1]?.word === 'from'
    return isInput && /['"$]$/.test(word)
  })
}

/** Whether the query reads a file whose path is an expression. */
export function hasComputedPath(tokens: readonly Token[]): boolean {
  const words = tokens.map(({ type, word }) => (type === 'STRING_LITERAL' ? "'" : word))
  return /\bread_\w+\((?![[\]',]+(\)|,\w+:?=))/.test(words.join(' ').replace(/ ?([^\w ]) ?/g, '$1'))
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
function endOf(tokens: readonly Token[], from: number): number {
  for (let at = from, depth = 0; at < tokens.length; at++) {
    const { word } = tokens[at]!
    if (word === '(') depth++
    if (word === ';' || (word === ')' && depth-- === 0)) return at
  }
  return tokens.length
}
