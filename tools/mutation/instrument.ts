/** Finds the mutants of source files, and inserts all of them, each behind a switch. */
import * as ts from 'typescript/unstable/ast'
import { createVirtualFileSystem } from 'typescript/unstable/fs'
import { API } from 'typescript/unstable/sync'

export const KINDS = ['guard', 'operand', 'comparison'] as const
export type Kind = (typeof KINDS)[number]

export interface Mutant {
  readonly kind: Kind
  readonly file: string
  readonly line: number
  readonly change: string
}

export interface Instrumented {
  /** The index of a mutant is the number of its switch. */
  readonly mutants: Mutant[]
  /** The new text of each source file. It expects `Switches` in the global `mutationSwitches`. */
  readonly modules: Record<string, string>
}

const BOUNDARIES: Readonly<Record<string, string>> = { '<': '<=', '<=': '<', '>': '>=', '>=': '>' }
const JUMPS = [
  ts.isReturnStatement,
  ts.isThrowStatement,
  ts.isBreakStatement,
  ts.isContinueStatement,
]

/** Takes the text of each source file by its relative path. */
export function instrument(
  sources: Readonly<Record<string, string>>,
  kinds: readonly Kind[],
): Instrumented {
  const files = Object.keys(sources)
  const config = '/mutation/tsconfig.json'
  const fs = createVirtualFileSystem({
    ...Object.fromEntries(files.map((file) => [`/mutation/${file}`, sources[file]!])),
    [config]: JSON.stringify({
      files,
      compilerOptions: { noLib: true, noResolve: true, types: [] },
    }),
  })
  const api = new API({ fs })
  try {
    const { program } = api.updateSnapshot({ openProjects: [config] }).getProject(config)!
    const result: Instrumented = { mutants: [], modules: {} }
    for (const file of files) {
      const source = program.getSourceFile(`/mutation/${file}`)!
      result.modules[file] = rewrite(source, (kind, node, change) => {
        if (!kinds.includes(kind)) return undefined
        const line = source.getLineAndCharacterOfPosition(node.getStart()).line + 1
        return result.mutants.push({ kind, file, line, change: change.replace(/\s+/g, ' ') }) - 1
      })
    }
    return result
  } finally {
    api.close()
  }
}

/** `add` returns the switch of a new mutant, or undefined if the mutant is not wanted. */
function rewrite(
  source: ts.SourceFile,
  add: (kind: Kind, node: ts.Node, change: string) => number | undefined,
): string {
  function visit(node: ts.Node): string {
    // An assertion never fails in a correct program, so no test could notice a weaker one.
    if (ts.isCallExpression(node) && node.expression.getText() === 'assert') return node.getText()
    const { parent } = node
    const operator = operatorOf(parent)
    const isOperand =
      (operator === '&&' || operator === '||') &&
      node !== (parent as ts.BinaryExpression).operatorToken &&
      operatorOf(node) !== operator
    let id: number | undefined
    if (isOperand) id = add('operand', node, `drop ${operator} ${node.getText()}`)
    else if (isGuard(parent) && parent.expression === node) {
      id = add('guard', node, `delete if (${node.getText()})`)
    }
    const text = comparison(node) ?? children(node, node.getStart())
    return id === undefined ? text : `mutationSwitches.force(${id}, ${operator === '&&'}, ${text})`
  }

  function comparison(node: ts.Node): string | undefined {
    const operator = operatorOf(node)
    const other = BOUNDARIES[operator]
    if (!ts.isBinaryExpression(node) || other === undefined) return undefined
    const id = add('comparison', node, `use ${other} in ${node.getText()}`)
    if (id === undefined) return undefined
    const [left, right] = [visit(node.left), visit(node.right)]
    return `mutationSwitches.compare(${id}, ${left}, '${operator}', ${right})`
  }

  function children(node: ts.Node, start: number): string {
    let text = ''
    let at = start
    node.forEachChild((child) => {
      text += source.text.slice(at, child.getStart()) + visit(child)
      at = child.end
    })
    return text + source.text.slice(at, node.end)
  }

  return children(source, 0)
}

function operatorOf(node: ts.Node): string {
  return ts.isBinaryExpression(node) ? node.operatorToken.getText() : ''
}

/** A guard is an `if` without `else` that ends by leaving its function or iteration. */
function isGuard(node: ts.Node): node is ts.IfStatement {
  if (!ts.isIfStatement(node) || node.elseStatement !== undefined) return false
  const body = node.thenStatement
  const last = ts.isBlock(body) ? body.statements.at(-1) : body
  return last !== undefined && JUMPS.some((isJump) => isJump(last))
}
