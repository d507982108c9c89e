/** A PostgreSQL server on a loopback port, in a temporary directory. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePort } from '../../base/testing/free-ports.ts'
import { until } from '../../base/testing/until.ts'
import { temporaryDirectory } from './processes.ts'
import { run, Unavailable } from './toolchains.ts'

const NOBODY = 65_534
/** PostgreSQL does not run as root. */
const USER = process.getuid?.() === 0 ? { uid: NOBODY, gid: NOBODY } : undefined
const PGBOUNCER = '/usr/sbin/pgbouncer'
const PSQL_FLAGS = ['-XAtq', '-v', 'ON_ERROR_STOP=1']

export class Postgres {
  /** The variables with which clients find the server. */
  readonly env: Readonly<Record<'PGHOST' | 'PGPORT' | 'PGUSER' | 'PGDATABASE', string>>
  readonly #bin: string
  readonly #data = temporaryDirectory('postgres')
  #server: ChildProcess | undefined
  #pooler: ChildProcess | undefined
  readonly #quit = () => this.#server?.kill('SIGQUIT')
  readonly #quitPooler = () => this.#pooler?.kill('SIGKILL')

  private constructor(bin: string, port: number) {
    this.#bin = bin
    this.env = {
      PGHOST: '127.0.0.1',
      PGPORT: `${port}`,
      PGUSER: 'postgres',
      PGDATABASE: 'postgres',
    }
    process.on('exit', this.#quit)
  }

  /** Creates a database and starts it. Throws Unavailable. */
  static async create(): Promise<Postgres> {
    const bin = (await run('pg_config', ['--bindir'])).stdout.trim()
    const initdb = join(bin, 'initdb')
    if (!existsSync(initdb)) throw new Unavailable('because PostgreSQL is not installed')
    const db = new Postgres(bin, await freePort())
    if (USER) chownSync(db.#data, NOBODY, NOBODY)
    const flags = ['-NU', 'postgres', '--encoding=UTF8', '--no-locale', db.#data]
    const created = spawnSync(initdb, flags, { ...USER, cwd: db.#data })
    assert.equal(created.status, 0, String(created.stderr))
    await db.start()
    return db
  }

  async start(): Promise<void> {
    const { PGHOST, PGPORT } = this.env
    const flags = ['-D', this.#data, '-k', '', '-h', PGHOST, '-p', PGPORT, '--wal_level=logical']
    const options = { ...USER, cwd: this.#data, stdio: 'ignore' } as const
    this.#server = spawn(join(this.#bin, 'postgres'), flags, options)
    await until('PostgreSQL has started', () => this.query('select 1').then(Boolean, () => false))
  }

  /** Starts PgBouncer in transaction mode, and returns its variables. Throws Unavailable. */
  async startPooler(): Promise<Postgres['env']> {
    if (!existsSync(PGBOUNCER)) throw new Unavailable('because PgBouncer is not installed')
    const env = { ...this.env, PGPORT: `${await freePort()}` }
    const settings = [
      '[databases]',
      `postgres = host=${env.PGHOST} port=${this.env.PGPORT} user=${env.PGUSER}`,
      '[pgbouncer]',
      `listen_addr = ${env.PGHOST}`,
      `listen_port = ${env.PGPORT}`,
      'unix_socket_dir =',
      'auth_type = any',
      'pool_mode = transaction',
      // Each transaction gets another connection, so nothing can rely on the state of a session.
      'server_round_robin = 1',
    ]
    writeFileSync(join(this.#data, 'pgbouncer.ini'), `${settings.join('\n')}\n`)
    const options = { ...USER, cwd: this.#data, stdio: 'ignore' } as const
    this.#pooler = spawn(PGBOUNCER, ['pgbouncer.ini'], options)
    process.on('exit', this.#quitPooler)
    const isUp = async () => (await run(join(this.#bin, 'psql'), ['-Xc', ''], { env })).code === 0
    await until('PgBouncer has started', isUp)
    return env
  }

  /** Ends all processes of the server without a checkpoint, so that it starts with a recovery. */
  async kill(): Promise<void> {
    if (this.#quit()) await once(this.#server!, 'exit')
  }

  /** Runs statements in one transaction. Returns the rows, with `|` between their columns. */
  async query(sql: string): Promise<string[]> {
    const output = await run(join(this.#bin, 'psql'), [...PSQL_FLAGS, '-c', sql], { env: this.env })
    assert.equal(output.code, 0, output.stderr)
    return output.stdout.split('\n').slice(0, -1)
  }

  /** Runs statements in a transaction that stays open. Returns a function that commits it. */
  async begin(sql: string): Promise<() => Promise<void>> {
    const env = { ...process.env, ...this.env }
    const psql = spawn(join(this.#bin, 'psql'), PSQL_FLAGS, { env })
    const closed = once(psql, 'close')
    this.#server!.once('exit', () => psql.kill())
    psql.stdin.write(`begin; ${sql}; select 1;\n`)
    await Promise.race([once(psql.stdout, 'data'), closed])
    return async () => {
      psql.stdin.end('commit;\n')
      assert.deepEqual(await closed, [0, null])
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#quitPooler()) await once(this.#pooler!, 'exit')
    await this.kill()
    process.off('exit', this.#quit).off('exit', this.#quitPooler)
    rmSync(this.#data, { recursive: true, force: true })
  }
}
