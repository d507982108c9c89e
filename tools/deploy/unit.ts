/**
 * Runs the unit under a real systemd, the only way to find out whether its hardening breaks a node.
 * systemd runs as PID 1 in separate namespaces, on a Debian built for the purpose. Odradek is
 * installed as docs/operate/deploy.md describes.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import {
  chmodSync,
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SUITE } from './base-image.ts'
import { type Report, Skip } from './report.ts'
import { checkSecured, makeSecrets } from './secured.ts'
import { eventually, freePorts, isOk, must, need, ROOT, run } from './tools.ts'

const PACKAGES = 'systemd,systemd-sysv,dbus'
const BOOT_MS = 180_000
const BACK_MS = 60_000
/** Boots systemd, with the root directory as $1 and a cgroup as $2. Its mounts are private. */
const BOOT = `set -e
mount --bind "$1" "$1"
cd "$1"
mount -t proc proc proc
mount -t sysfs -o ro sysfs sys
mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs tmpfs tmp
mount -t cgroup2 cgroup2 sys/fs/cgroup
exec env -i container=other PATH=/usr/sbin:/usr/bin:/sbin:/bin chroot . /lib/systemd/systemd`
const ODRADEK = ['node', '/opt/odradek/dist/node/odradek.cjs']
/** Three copies of the unit stand in for three machines. Each has its own folder in /etc. */
const SECURED_UNITS = ['odradek-1', 'odradek-2', 'odradek-3'] as const

export async function checkUnit(report: Report): Promise<void> {
  const root = mkdtempSync(join(tmpdir(), 'odradek-unit-'))
  let machine: Machine | undefined
  try {
    const [kafka, cluster, http] = await freePorts(3)
    const isMade = await report.check(
      'systemd: a Debian with the package and the unit',
      async () => {
        await install(root, [
          'process.roles=broker,controller',
          'node.id=1',
          `listeners=PLAINTEXT://127.0.0.1:${kafka},CONTROLLER://127.0.0.1:${cluster}`,
          'controller.listener.names=CONTROLLER',
          'log.dirs=/var/lib/odradek',
          `http.address=127.0.0.1:${http}`,
        ])
        machine = await Machine.boot(root)
        return undefined
      },
    )
    if (!isMade || machine === undefined) return
    await checkService(report, machine, { kafka, cluster, http })
    await checkSecuredUnits(report, machine, root)
  } finally {
    await (machine as Machine | undefined)?.end()
    rmSync(root, { recursive: true, force: true })
  }
}

async function checkService(
  report: Report,
  machine: Machine,
  ports: Readonly<Record<'kafka' | 'cluster' | 'http', number | undefined>>,
): Promise<void> {
  const broker = ['-b', `127.0.0.1:${ports.kafka}`]
  const read = [...ODRADEK, 'consume', 'kept', '--from-beginning', '--exit', ...broker]
  const mustBeKept = async () => {
    const text = await machine.run(read)
    if (text !== 'hello\n') throw new Error(`read ${JSON.stringify(text)}`)
  }
  const property = async (name: string) =>
    (await machine.run(['systemctl', 'show', '-p', name, '--value', 'odradek'])).trim()
  const isUp = await report.check('systemd: the unit starts and reports readiness', async () => {
    await machine.run(['systemctl', 'start', 'odradek'])
    if ((await isOk(`http://127.0.0.1:${ports.http}/readyz`)) !== true) {
      throw new Error('systemctl returned before the node was ready')
    }
    await machine.run([...ODRADEK, 'produce', 'kept', 'hello', ...broker])
    return undefined
  })
  if (!isUp) return
  await report.check('systemd: a killed node is restarted', async () => {
    const killed = await property('MainPID')
    await machine.run(['systemctl', 'kill', '-s', 'SIGKILL', 'odradek'])
    await eventually('another process is active', BACK_MS, async () => {
      const isBack = (await property('MainPID')) !== killed
      return isBack && (await property('ActiveState')) === 'active' ? true : undefined
    })
    await mustBeKept()
    return undefined
  })
  await report.check('systemd: the node stops cleanly and keeps its data', async () => {
    await machine.run(['systemctl', 'stop', 'odradek'])
    const [result, code] = [await property('Result'), await property('ExecMainStatus')]
    if (result !== 'success' || code !== '0')
      throw new Error(`the unit ended with ${result}, ${code}`)
    await machine.run(['systemctl', 'start', 'odradek'])
    await mustBeKept()
    return undefined
  })
  await report.check('systemd: the first of three nodes starts on its own', async () => {
    await machine.run(['systemctl', 'stop', 'odradek'])
    const [second, third] = await freePorts(2)
    const voters = `1@127.0.0.1:${ports.cluster},2@127.0.0.1:${second},3@127.0.0.1:${third}`
    const flags = `--set log.dirs=/var/lib/odradek/new --set controller.quorum.voters=${voters}`
    const edit = `s#^ExecStart=.*#& ${flags}#`
    await machine.run(['sed', '-i', edit, '/etc/systemd/system/odradek.service'])
    await machine.run(['systemctl', 'daemon-reload'])
    await machine.run(['systemctl', 'enable', '--now', 'odradek'])
    const [state, status] = [await property('ActiveState'), await property('StatusText')]
    if (state !== 'active') throw new Error(`it is ${state}`)
    return status
  })
}

async function checkSecuredUnits(report: Report, machine: Machine, root: string): Promise<void> {
  const form = 'secured systemd'
  const free = await freePorts(9)
  const ports = { kafka: free.slice(0, 3), cluster: free.slice(3, 6), http: free.slice(6) }
  const secrets = join(root, 'secrets')
  const bootstrap = `127.0.0.1:${ports.kafka[0]}`
  const isUp = await report.check(`${form}: three units are ready`, async () => {
    await machine.run(['systemctl', 'stop', 'odradek'])
    await makeSecrets(secrets, Array(SECURED_UNITS.length).fill('127.0.0.1'))
    for (const k of SECURED_UNITS.keys()) await installSecured(machine, root, k, ports)
    await machine.run(['systemctl', 'daemon-reload'])
    await machine.run(['systemctl', 'start', ...SECURED_UNITS])
    for (const port of ports.http) {
      await eventually('ready', BACK_MS, () => isOk(`http://127.0.0.1:${port}/readyz`))
    }
    const access = `-b ${bootstrap} --command-config /secrets/client.properties`
    const odradek = (line: string) => ['sh', '-c', `${ODRADEK.join(' ')} ${line} ${access}`]
    await eventually('the first user exists', BACK_MS, async () =>
      (await machine.try(odradek('user list'))).code === 0 ? true : undefined,
    )
    await machine.run(odradek('user add metrics --password-stdin </secrets/metrics-password'))
    await machine.run(
      odradek("acl allow describe --user metrics --cluster --topic '*' --group '*'"),
    )
    return undefined
  })
  if (!isUp) return
  const password = readFileSync(join(secrets, 'metrics-password'), 'utf8')
  await checkSecured(report, form, {
    secrets,
    bootstraps: [bootstrap],
    httpPorts: ports.http,
    clusterPort: ports.cluster[0]!,
    scrapeLogin: () => ({ username: 'metrics', password }),
    runNode: (args) => machine.run(['node', ...args]),
    drain: () => machine.run([...ODRADEK, 'node', 'drain', `--http=127.0.0.1:${ports.http[0]}`]),
    publicText: () => machine.run(['sh', '-ec', 'journalctl -a; systemctl show "odradek-*"']),
  })
  await report.check(`${form}: a plaintext listener prevents startup`, async () => {
    const [unit] = SECURED_UNITS
    await machine.run(['sed', '-i', 's/SASL_SSL:/PLAINTEXT:/', `/etc/${unit}/server.properties`])
    const { code } = await machine.try(['systemctl', 'restart', unit])
    if (code === 0) throw new Error('the node started')
    await eventually('the journal gives the reason', BACK_MS, async () => {
      const log = await machine.run(['journalctl', '-o', 'cat', '-u', unit])
      return /^odradek: .*PLAINTEXT/m.test(log) ? true : undefined
    })
    return undefined
  })
}

/** Installs node k + 1, with the file owners and modes from deploy/README.md. */
async function installSecured(
  machine: Machine,
  root: string,
  k: number,
  ports: Readonly<Record<'kafka' | 'cluster' | 'http', readonly number[]>>,
): Promise<void> {
  const folder = `/etc/${SECURED_UNITS[k]}`
  const unit = join(root, `etc/systemd/system/${SECURED_UNITS[k]}.service`)
  const copyOf = (name: string) =>
    readFileSync(join(ROOT, 'deploy/systemd', name), 'utf8').replaceAll('/etc/odradek', folder)
  mkdirSync(`${unit}.d`)
  writeFileSync(unit, copyOf('odradek.service'))
  writeFileSync(`${unit}.d/secure.conf`, copyOf('secure.conf'))
  const voters = ports.cluster.map((port, at) => `${at + 1}@127.0.0.1:${port}`)
  const settings = [
    'process.roles=broker,controller',
    `node.id=${k + 1}`,
    `listeners=SASL_SSL://127.0.0.1:${ports.kafka[k]},CONTROLLER://127.0.0.1:${ports.cluster[k]}`,
    'controller.listener.names=CONTROLLER',
    `controller.quorum.voters=${voters.join(',')}`,
    `log.dirs=/var/lib/odradek/secured-${k + 1}`,
    'default.replication.factor=3',
    `http.address=127.0.0.1:${ports.http[k]}`,
  ]
  mkdirSync(join(root, folder))
  writeFileSync(join(root, folder, 'server.properties'), `${settings.join('\n')}\n`)
  for (const line of [
    `install -m 600 /secrets/node.env ${folder}`,
    `install -m 644 /secrets/ca.pem ${folder}`,
    `install -m 640 -g odradek /secrets/node-${k + 1}.pem ${folder}/node.pem`,
  ]) {
    await machine.run(line.split(' '))
  }
}

async function install(root: string, settings: readonly string[]): Promise<void> {
  if (process.platform !== 'linux' || process.getuid?.() !== 0)
    throw new Skip('needs Linux and root')
  const debootstrap = need('debootstrap')
  const made = await run(debootstrap, ['--variant=minbase', `--include=${PACKAGES}`, SUITE, root])
  if (made.code !== 0) throw new Skip(`debootstrap failed: ${made.stderr.slice(-300)}`)
  chmodSync(root, 0o755) // temporary directories are private, but services run as other users
  copyFileSync(process.execPath, join(root, 'usr/bin/node'))
  const home = join(root, 'opt/odradek')
  mkdirSync(home)
  const packed = await must('npm', [
    'pack',
    '--json',
    '--ignore-scripts',
    `--pack-destination=${root}`,
  ])
  const [{ filename }] = JSON.parse(packed) as [{ filename: string }]
  await must('tar', ['-xzf', join(root, filename), '--strip-components=1', '-C', home])
  copyFileSync(join(ROOT, 'package-lock.json'), join(home, 'package-lock.json'))
  // The dependencies are in the npm cache, from the installation of this repository.
  const flags = ['--omit=dev', '--ignore-scripts', '--prefer-offline']
  await must('npm', ['ci', '--prefix', home, ...flags])
  mkdirSync(join(root, 'etc/odradek'))
  writeFileSync(
    join(root, 'etc/odradek/server.properties'),
    settings.map((line) => `${line}\n`).join(''),
  )
  copyFileSync(
    join(ROOT, 'deploy/systemd/odradek.service'),
    join(root, 'etc/systemd/system/odradek.service'),
  )
  const user = ['--system', '--home-dir', '/var/lib/odradek', '--shell', '/usr/sbin/nologin']
  await must('chroot', [root, 'useradd', ...user, 'odradek'])
}

/** A running systemd instance and its services. */
class Machine {
  readonly #process: ChildProcess
  readonly #cgroup: string

  private constructor(process: ChildProcess, cgroup: string) {
    this.#process = process
    this.#cgroup = cgroup
  }

  static async boot(root: string): Promise<Machine> {
    need('unshare')
    const mounted = (await run('findmnt', ['-t', 'cgroup2', '-rno', 'TARGET'])).stdout.split(
      '\n',
    )[0]
    if (mounted === undefined || mounted === '')
      throw new Skip('this system does not have cgroup v2')
    const cgroup = join(mounted, `odradek-check-${process.pid}`)
    mkdirSync(cgroup)
    const spaces = ['--pid', '--mount', '--uts', '--ipc', '--cgroup', '--propagation', 'private']
    const boot = ['unshare', '--fork', '--kill-child', ...spaces, 'sh', '-c', BOOT, 'sh', root]
    const script = 'echo $$ >"$0/cgroup.procs" && exec "$@"'
    const child = spawn('sh', ['-c', script, cgroup, ...boot], { stdio: 'ignore' })
    const machine = new Machine(child, cgroup)
    try {
      // Services need only this target. Later targets may wait for hardware that is not present.
      await eventually('systemd is up', BOOT_MS, async () => {
        if (child.exitCode !== null)
          throw new Skip('systemd cannot run in namespaces on this machine')
        const { stdout } = await machine.try(['systemctl', 'is-active', 'basic.target'])
        return stdout === 'active\n' ? true : undefined
      })
    } catch (error) {
      await machine.end()
      throw error
    }
    return machine
  }

  /** Runs a command in systemd's namespaces and returns its output. Throws if it fails. */
  async run(command: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.try(command)
    if (code === 0) return stdout
    const { stdout: log } = await this.try([
      'journalctl',
      '-u',
      'odradek*',
      '-n',
      '5',
      '--no-pager',
    ])
    throw new Error(`${command.join(' ')} exited with ${code}: ${stderr}${log}`)
  }

  try(command: readonly string[]) {
    const { pid } = this.#process
    const [systemd = '0'] = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ')
    const spaces = ['-m', '-p', '-u', '-i', '-C', '-r', '-w']
    return run('nsenter', ['-t', systemd, ...spaces, 'env', '-i', 'PATH=/usr/bin:/bin', ...command])
  }

  /** Ends PID 1, which ends all other processes in the namespace. */
  async end(): Promise<void> {
    if (this.#process.exitCode === null) {
      const gone = new Promise((resolve) => this.#process.once('exit', resolve))
      this.#process.kill('SIGKILL')
      await gone
    }
    await eventually('the cgroups are empty', BOOT_MS, async () => {
      const { code } = await run('find', [
        this.#cgroup,
        '-depth',
        '-type',
        'd',
        '-exec',
        'rmdir',
        '{}',
        '+',
      ])
      return code === 0 ? true : undefined
    })
  }
}
