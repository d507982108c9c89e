/** The confirmation prompt for destructive commands. */
import { UserError } from '../base/errors.ts'
import { escaped } from './output.ts'

/** Throws UserError unless the user confirms. Without a terminal, `flag` is required. */
export async function ask(question: string, isConfirmed: boolean, flag = '--yes'): Promise<void> {
  if (isConfirmed) return
  if (process.stdin.isTTY !== true) {
    throw new UserError(`this would ${question.replace(/\?$/, '')}; add ${flag} to confirm`, 2)
  }
  const { createInterface } = await import('node:readline/promises')
  const prompt = createInterface({ input: process.stdin, output: process.stderr })
  const response = await prompt.question(`${escaped(question, '\n')} [y/N] `)
  prompt.close()
  if (!/^y(es)?$/i.test(response.trim())) throw new UserError('cancelled; nothing was changed')
}
