/**
 * Fault mechanisms that need root on Linux: loop devices that can lose power, cgroups and packet
 * filters. Everything created here is removed, in reverse order, no later than process exit.
 * Support for each mechanism is detected by trying it.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { randomBytes, randomUUID } from 'node:crypto'
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  mkdtempDisposableSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
// Its exit handler must run first, to kill the users of our mounts.
import '../../tools/rig/processes.ts'

export const ABILITIES = ['mounts', 'cgroups', 'prlimit', 'faketime', 'packets'] as const
export type Ability = (typeof ABILITIES)[number]

const undo: (() => void)[] = []
process.on('exit', cleanUp)

/** Removes everything that was set up, in reverse order. */
export function cleanUp(): void {
  for (const step of undo.splice(0).reverse()) {
    try {
      step()
    } catch (error) {
      process.stderr.write(`cleanup failed: ${(error as Error).message}\n`)
    }
  }
}

function run(command: string, ...parameters: readonly string[]): string {
  return execFileSync(command, parameters, { stdio: 'pipe', encoding: 'utf8' })
}

/** Returns why this machine lacks the capability, or undefined if it has it. */
export function whyNot(ability: Ability): string | undefined {
  if (process.platform !== 'linux') return 'requires Linux'
  if (ability !== 'faketime' && process.getuid?.() !== 0) return 'requires root'
  try {
    PROBES[ability]()
    return undefined
  } catch (error) {
    return (error as Error).message.split('\n')[0]!
  }
}

const PROBES: Readonly<Record<Ability, () => void>> = {
  mounts: () => {
    using scratch = mkdtempDisposableSync(join(tmpdir(), 'odradek-probe-'))
    const folder = scratch.path
    const disk = new LoopDisk(join(folder, 'image'), join(folder, 'mounted'), 16)
    try {
      disk.powerOff()
    } finally {
      disk.remove()
    }
  },
  cgroups: () => new ControlGroup('probe').remove(),
  prlimit: () => void run('prlimit', '--version'),
  faketime: () => {
    if (faketimeLibrary() === undefined) throw new Error('libfaketime is not installed')
  },
  packets: () => {
    // Use a temporary network namespace, which disappears with the command.
    const rules =
      'add table inet probe; add chain inet probe c { type filter hook input priority 0; }'
    run('unshare', '--net', 'nft', rules)
  },
}

const FAKETIME = 'faketime/libfaketimeMT.so.1'

/** Returns the path of libfaketime for LD_PRELOAD, if it is installed. */
export function faketimeLibrary(): string | undefined {
  const folders = ['/usr/lib', '/usr/lib64', '/usr/local/lib']
  if (existsSync('/usr/lib')) {
    folders.push(...readdirSync('/usr/lib').map((name) => join('/usr/lib', name)))
  }
  return folders.map((folder) => join(folder, FAKETIME)).find((path) => existsSync(path))
}

const FS_IOC_SHUTDOWN = '0x8004587d'
/** Shut down without flushing the file system's journal. */
const NO_LOG_FLUSH = 2
const SHUT_DOWN = `open(my $file, '<', $ARGV[0]) or die "$!";
my $flags = pack('L', ${NO_LOG_FLUSH});
ioctl($file, ${FS_IOC_SHUTDOWN}, $flags) or die "shutdown: $!"`

/** The options of mkfs for each file system, and the smallest size in megabytes that it accepts. */
export const FILE_SYSTEMS = {
  ext4: { options: ['-q', '-F'], megabytes: 32 },
  xfs: { options: ['-q', '-f'], megabytes: 300 },
  btrfs: { options: ['-q', '-f'], megabytes: 128 },
} as const
export type FileSystem = keyof typeof FILE_SYSTEMS

/** Returns why this machine cannot create and mount a file system, or undefined if it can. */
export function whyNotFileSystem(kind: FileSystem): string | undefined {
  const reason = whyNot('mounts')
  if (reason !== undefined) return reason
  if (spawnSync(`mkfs.${kind}`, ['-V']).error !== undefined) return `mkfs.${kind} is not installed`
  const isKnown = readFileSync('/proc/filesystems', 'utf8').includes(`\t${kind}\n`)
  return isKnown ? undefined : `the kernel has not loaded ${kind}`
}

/** A file system on a loop device. With ext4 and XFS, it can simulate power loss. */
export class LoopDisk {
  readonly image: string
  readonly directory: string
  #isMounted = false

  constructor(image: string, directory: string, sizeMegabytes: number, kind: FileSystem = 'ext4') {
    this.image = image
    this.directory = directory
    mkdirSync(directory, { recursive: true })
    run('truncate', '-s', `${sizeMegabytes}M`, image)
    run(`mkfs.${kind}`, ...FILE_SYSTEMS[kind].options, image)
    undo.push(() => this.remove())
    this.mount()
    writeFileSync(join(this.directory, POWER_FILE), '')
    run('sync', '-f', this.directory)
  }

  mount(): void {
    run('mount', '-o', 'loop', this.image, this.directory)
    this.#isMounted = true
  }

  /** Simulates power loss: all further calls fail, and unsynced data is lost. */
  powerOff(): void {
    run('perl', '-e', SHUT_DOWN, join(this.directory, POWER_FILE))
  }

  /** Unmounts the file system. No process may still be using it. */
  unmount(): void {
    if (!this.#isMounted) return
    run('umount', this.directory)
    this.#isMounted = false
  }

  /** Fills the file system until `free` is called. */
  fill(): void {
    const { bsize, bavail } = statfsSync(this.directory)
    run('fallocate', '-l', String(bsize * bavail), join(this.directory, FILLER))
  }

  /**
   * Like `fill`, but also takes the space that is reserved for root, and creates files until the
   * file system has no space for another one. On btrfs, only the space for data is used up: without
   * space for metadata, a program cannot even rename or overwrite a file there.
   */
  exhaust(): void {
    const folder = join(this.directory, `${FILLER}s`)
    const isFull = (write: () => void) => {
      try {
        write()
        return false
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error
        return true
      }
    }
    if (isFull(() => mkdirSync(folder, { recursive: true }))) return
    // A sync can release space that was reserved for delayed writes.
    for (let round = 0; round < 2; round++) {
      for (const bytes of [1_048_576, 32_768, 4096].map((size) => randomBytes(size))) {
        while (!isFull(() => appendFileSync(join(folder, 'large'), bytes)));
      }
      for (let count = 0; count < SMALL_FILES_MAX; count++) {
        if (isFull(() => writeFileSync(join(folder, randomUUID()), Buffer.alloc(4096)))) break
      }
      run('sync', '-f', this.directory)
    }
  }

  free(): void {
    rmSync(join(this.directory, `${FILLER}s`), { recursive: true, force: true })
    rmSync(join(this.directory, FILLER), { force: true })
  }

  remove(): void {
    if (this.#isMounted) {
      // A process that was just killed may keep the mount busy for a moment.
      for (let attempt = 0; spawnSync('umount', [this.directory]).status !== 0; attempt++) {
        if (attempt === UNMOUNTS_MAX) throw new Error(`${this.directory} is still in use`)
        spawnSync('sleep', ['0.1'])
      }
      this.#isMounted = false
    }
    rmSync(this.image, { force: true })
  }
}

/** The file on which the shutdown ioctl is issued. */
export const POWER_FILE = '.power'
const FILLER = '.filler'
const SMALL_FILES_MAX = 50_000
const UNMOUNTS_MAX = 50
const GROUPS = '/sys/fs/cgroup'
const CPU_PERIOD_US = 100_000

/** A cgroup that limits one process. Supports cgroup v1 and v2. */
export class ControlGroup {
  readonly #name: string
  readonly #folders: readonly string[]
  readonly #isUnified: boolean

  constructor(name: string) {
    this.#name = `odradek-${process.pid}-${name}`
    this.#isUnified = existsSync(join(GROUPS, 'cgroup.controllers'))
    this.#folders = this.#isUnified
      ? [join(GROUPS, this.#name)]
      : ['freezer', 'cpu', 'memory'].map((kind) => join(GROUPS, kind, this.#name))
    for (const folder of this.#folders) mkdirSync(folder)
    undo.push(() => this.remove())
  }

  #write(kind: string, file: string, value: string): void {
    const folder = this.#isUnified
      ? this.#folders[0]!
      : this.#folders.find((one) => one.includes(`/${kind}/`))!
    writeFileSync(join(folder, file), value)
  }

  add(pid: number): void {
    for (const folder of this.#folders) writeFileSync(join(folder, 'cgroup.procs'), String(pid))
  }

  freeze(): void {
    if (this.#isUnified) this.#write('', 'cgroup.freeze', '1')
    else this.#write('freezer', 'freezer.state', 'FROZEN')
  }

  thaw(): void {
    if (this.#isUnified) this.#write('', 'cgroup.freeze', '0')
    else this.#write('freezer', 'freezer.state', 'THAWED')
  }

  /** Limits CPU usage to a fraction of one core. */
  limitCpu(fraction: number): void {
    const quotaUs = Math.round(fraction * CPU_PERIOD_US)
    if (this.#isUnified) this.#write('', 'cpu.max', `${quotaUs} ${CPU_PERIOD_US}`)
    else this.#write('cpu', 'cpu.cfs_quota_us', String(quotaUs))
  }

  /** The OOM killer terminates a process that exceeds this limit. */
  limitMemory(megabytes: number): void {
    const bytes = String(megabytes * 1024 * 1024)
    if (this.#isUnified) this.#write('', 'memory.max', bytes)
    else this.#write('memory', 'memory.limit_in_bytes', bytes)
  }

  /** Moves the processes to the parent cgroup and removes this one. Idempotent. */
  remove(): void {
    for (const folder of this.#folders) {
      if (!existsSync(folder)) continue
      for (const pid of run('cat', join(folder, 'cgroup.procs')).split('\n')) {
        if (pid !== '')
          spawnSync('sh', ['-c', `echo ${pid} > ${join(folder, '..', 'cgroup.procs')}`])
      }
      run('rmdir', folder)
    }
  }
}

/** Sets the file descriptor limit of a running process. */
export function limitFiles(pid: number, count: number): void {
  run('prlimit', '--pid', String(pid), `--nofile=${count}:`)
}

export function openFiles(pid: number): number {
  return readdirSync(`/proc/${pid}/fd`).length
}

/** nftables rules for local ports. Must run in a dedicated network namespace. */
export class PacketFilter {
  constructor() {
    run('nft', 'add table inet odradek')
    run('nft', 'add chain inet odradek input { type filter hook input priority 0; }')
    undo.push(() => this.remove())
  }

  /** Applies an action, such as 'drop' or 'reject with tcp reset', to packets sent to the port. */
  toPort(port: number, action: string): void {
    run('nft', `add rule inet odradek input tcp dport ${port} ${action}`)
  }

  /** Applies an action to packets sent from the port. */
  fromPort(port: number, action: string): void {
    run('nft', `add rule inet odradek input tcp sport ${port} ${action}`)
  }

  heal(): void {
    run('nft', 'flush chain inet odradek input')
  }

  remove(): void {
    spawnSync('nft', ['delete', 'table', 'inet', 'odradek'])
  }
}
