import { chmodSync, mkdirSync, mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { RealDisk } from '../../../base/real/disk.ts'
import { realRandom } from '../../../base/real/random.ts'
import { skip } from '../../../base/testing/skip.ts'
import { until } from '../../../base/testing/until.ts'
import { Identity } from '../run/identity.ts'

describe('libraries/streams/state/file-modes', () => {
  it('closes all stores of its application to other users', async function () {
    if (process.platform === 'win32') skip(this, 'Windows has no file modes')
    const root = mkdtempSync(join(tmpdir(), 'odradek-identity-'))
    const folder = join(root, 'shop')
    mkdirSync(join(folder, 'totals-0'), { recursive: true })
    chmodSync(folder, 0o755)
    const deps = { disk: new RealDisk(), random: realRandom, root, app: 'shop', host: 'one' }
    const identity = new Identity(deps)
    try {
      await until('it is closed', () => (statSync(folder).mode & 0o777) === 0o700)
    } finally {
      await identity.release()
      rmSync(root, { recursive: true })
    }
  })
})
