/** Runs a command of the CLI as a process, and returns what it printed. */
import { execFile } from 'node:child_process'
import { PROGRAM } from '../../base/testing/program.ts'

export function runCommand(
  words: readonly string[],
  environment: Readonly<Record<string, string>> = {},
  program: string = PROGRAM,
): Promise<{ code: number; output: string }> {
  const options = { env: { ...process.env, ...environment } }
  return new Promise((resolve) => {
    execFile(process.execPath, [program, ...words], options, (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : Number(error.code ?? 1), output: stderr + stdout }),
    )
  })
}
