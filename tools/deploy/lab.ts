/** The hosts of `lab/lab.sh`, for checks that need systemd, podman or a kubelet. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { Skip } from './report.ts'
import { LAB, must, need, type Output, ROOT, run } from './tools.ts'

export const LAB_NAME = process.env['LAB_NAME'] ?? 'odradek-lab'
export const LAB_SCRIPT = join(ROOT, 'tools/deploy/lab/lab.sh')
const BUILD_MS = 1_800_000

export const lab = (...words: (string | number)[]): Promise<string> =>
  must(LAB_SCRIPT, words.map(String), { limitMs: BUILD_MS })

/** Builds the lab unless it exists. Throws Skip if this machine cannot run it with these tools. */
export async function openLab(...tools: string[]): Promise<void> {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) {
    throw new Skip('needs Linux and root')
  }
  const missing = tools.find((tool) => !existsSync(join(LAB, 'tools/bin', tool)))
  if (missing !== undefined) throw new Skip(`${missing} is not in ${LAB}/tools/bin; run .ci/tools`)
  for (const tool of ['ip', 'unshare', 'nsenter']) need(tool)
  if (!existsSync(join(LAB, 'built'))) need('debootstrap')
  const { code, stderr } = await run('unshare', ['--net', '--mount', '--pid', '--fork', 'true'])
  if (code !== 0) throw new Skip(`cannot create namespaces: ${stderr.trim()}`)
  await lab('build')
}

/** Boots new hosts for `work`, and deletes them afterwards. */
export async function withHosts(numbers: number[], work: () => Promise<void>): Promise<void> {
  await lab('delete', ...numbers)
  try {
    await lab('up', ...numbers)
    await work()
  } finally {
    await lab('delete', ...numbers)
  }
}

export class Host {
  readonly number: number
  readonly address: string

  constructor(number: number) {
    this.number = number
    this.address = `10.77.0.${number}`
  }

  /** Runs a shell script as root, and returns its output. Throws if it fails. */
  run(script: string, input = ''): Promise<string> {
    return must(LAB_SCRIPT, ['run', String(this.number), 'sh', '-ec', script], { input })
  }

  try(script: string): Promise<Output> {
    return run(LAB_SCRIPT, ['run', String(this.number), 'sh', '-ec', script])
  }
}
