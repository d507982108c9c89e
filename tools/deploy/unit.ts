/**
 * Installs and operates three nodes on three hosts with systemd, as the manual describes. This
 * process runs in the network of the first host.
 */
import assert from 'node:assert/strict'
import { until } from '../../base/testing/until.ts'
import { EXIT } from '../../cli/client/session.ts'
import { sleep } from '../rig/processes.ts'
import { inTemporary } from './files.ts'
import { Host } from './lab.ts'
import type { Report } from './report.ts'
import { rollingRestart } from './rolling.ts'
import { checkSecured, makeSecrets } from './secured.ts'
import { must, withForwardedPorts } from './tools.ts'

export const UNIT_HOSTS = [5, 6, 7]
const HOSTS = UNIT_HOSTS.map((number) => new Host(number))
const [FIRST, SECOND, THIRD] = HOSTS as [Host, Host, Host]
const BOOTSTRAP = HOSTS.map(({ address }) => `${address}:9092`).join(',')
const INSTALL = 'node cli/bin.cjs service install'
const FILE = '/etc/odradek/server.properties'
const WAIT_MS = 90_000
/** Longer than two restart delays of the unit. */
const RESTARTS_MS = 6000

const property = async (host: Host, name: string) =>
  (await host.run(`systemctl show --value -p ${name} odradek`)).trim()
const healthy = (flags = '') =>
  FIRST.run(`timeout 90 odradek cluster health --exit-when-healthy -b ${BOOTSTRAP} ${flags}`)

function writeSettings(host: Host, more: readonly string[]): Promise<string> {
  const lines = [
    'process.roles=broker,controller',
    `node.id=${HOSTS.indexOf(host) + 1}`,
    'listeners=PLAINTEXT://:9092,CONTROLLER://:9093',
    `advertised.listeners=PLAINTEXT://${host.address}:9092`,
    'controller.listener.names=CONTROLLER',
    `controller.quorum.voters=${HOSTS.map(({ address }, k) => `${k + 1}@${address}:9093`)}`,
    ...more,
  ]
  return host.run('cat >/root/server.properties', `${lines.join('\n')}\n`)
}

export async function checkUnit(report: Report): Promise<void> {
  const isUp = await report.check('systemd: one command installs each of three hosts', async () => {
    for (const host of HOSTS) {
      // One node keeps its data outside the unit's state directory.
      const data = host === THIRD ? '/srv/odradek' : '/var/lib/odradek'
      await writeSettings(host, [`log.dirs=${data}`])
      await host.run(`${INSTALL} /root/server.properties`)
    }
    await healthy()
    await FIRST.run(`odradek produce kept hello -b ${BOOTSTRAP}`)
    return undefined
  })
  if (!isUp) return
  const checks = {
    'worker threads lower their priority': lowersPriority,
    'a killed node is restarted': restartsKilledNode,
    'three upgrades under load lose nothing': () =>
      rollingRestart(BOOTSTRAP, async (k) => void (await HOSTS[k]!.run(INSTALL))),
    'an upgrade does not stop a node that the cluster needs': keepsNeededNode,
    'an invalid setting causes no restart loop': failsOnce,
    'a host runs a second node, which Prometheus can discover': addsSecondNode,
    'the data is kept': async () => {
      await healthy()
      const read = `odradek consume kept --from-beginning --exit -b ${BOOTSTRAP}`
      assert.equal(await FIRST.run(read), 'hello\n')
      return undefined
    },
  }
  for (const [title, check] of Object.entries(checks))
    await report.check(`systemd: ${title}`, check)
  await inTemporary((secrets) => checkSecuredUnits(report, secrets))
}

async function lowersPriority(): Promise<undefined> {
  // Only a large compressed batch starts a worker thread.
  await FIRST.run(`odradek topic create large --partitions 1 -b ${BOOTSTRAP}
    head -c 200000 /dev/urandom | base64 -w 0 | odradek produce large -z gzip -b ${BOOTSTRAP}`)
  const nicenessOf = async (host: Host) =>
    host.run(`ps -L -o nice= -p ${await property(host, 'MainPID')}`)
  const isLowered = async () => /^ *5$/m.test((await Promise.all(HOSTS.map(nicenessOf))).join(''))
  await until('a thread has a niceness of 5', isLowered, { timeoutMs: WAIT_MS, intervalMs: 500 })
}

async function restartsKilledNode(): Promise<undefined> {
  const killed = await property(FIRST, 'MainPID')
  await FIRST.run('systemctl kill -s SIGKILL odradek')
  const isReplaced = async () => {
    const isBack = (await property(FIRST, 'MainPID')) !== killed
    return isBack && (await property(FIRST, 'ActiveState')) === 'active'
  }
  await until('another process is active', isReplaced, { timeoutMs: WAIT_MS })
  await healthy()
}

async function keepsNeededNode(): Promise<undefined> {
  await THIRD.run('systemctl stop odradek')
  try {
    assert.equal(await property(THIRD, 'ExecMainStatus'), '0')
    const before = await property(SECOND, 'MainPID')
    const { code, stderr } = await SECOND.try(INSTALL)
    assert.equal(code, EXIT.unhealthy, stderr)
    assert.equal(await property(SECOND, 'MainPID'), before)
  } finally {
    await THIRD.run('systemctl start odradek')
  }
}

async function addsSecondNode(): Promise<undefined> {
  const changes = 's/id=1/id=4/; s/,controller$//; /listeners=/s/:909/:919/g; s/lib.odradek/&-4/'
  await FIRST.run(`sed '${changes}' /root/server.properties >/root/4.properties`)
  assert.match((await FIRST.try(`${INSTALL} /root/4.properties`)).stderr, /share port 9644/)
  const before = await property(FIRST, 'MainPID')
  const http = 'http.address=127.0.0.1:9744\nhttp.monitoring.address=0.0.0.0:9744\n'
  await FIRST.run('cat >>/root/4.properties', http)
  await FIRST.run(`${INSTALL} /root/4.properties`)
  assert.equal(await property(FIRST, 'MainPID'), before)
  await healthy()
  const upgraded = await FIRST.try(INSTALL)
  assert.match(upgraded.stderr, /running as odradek\.service.*running as odradek-4\.service/s)
  const listed = await SECOND.run(`curl -sf http://${THIRD.address}:9644/metrics/targets`)
  const targets = (JSON.parse(listed) as { targets: string[] }[]).flatMap((one) => one.targets)
  const expected = [...HOSTS.map(({ address }) => `${address}:9644`), `${FIRST.address}:9744`]
  assert.deepEqual(targets.sort(), expected.sort())
  await SECOND.run(`curl -sf -o /dev/null http://${FIRST.address}:9744/metrics`)
  await FIRST.run(`odradek node remove 4 --yes -b ${BOOTSTRAP}`)
  await FIRST.run('systemctl disable --now odradek-4; rm -r /etc/odradek-4')
}

async function failsOnce(): Promise<undefined> {
  for (const line of [
    'log.retention.hour=1',
    'super.users=User:admin',
    'cluster.id=AAAAAAAAAAAAAAAAAAAAAQ',
  ]) {
    await THIRD.run(`echo ${line} >>${FILE}`)
    try {
      await THIRD.try('systemctl restart odradek')
      await sleep(RESTARTS_MS)
      assert.equal(await property(THIRD, 'ActiveState'), 'failed', line)
      assert.equal(await property(THIRD, 'NRestarts'), '0', line)
    } finally {
      await THIRD.run(`sed -i '$d' ${FILE}`)
    }
  }
  await THIRD.run('systemctl start odradek')
}

async function checkSecuredUnits(report: Report, secrets: string): Promise<void> {
  const form = 'secured systemd'
  const login = '--command-config /root/secrets/client.properties'
  const isUp = await report.check(`${form}: three hosts are healthy`, async () => {
    await makeSecrets(
      secrets,
      HOSTS.map(({ address }) => address),
    )
    const archive = await must('sh', ['-c', 'tar -C "$0" -c . | base64', secrets])
    for (const host of HOSTS)
      await host.run('systemctl stop odradek; rm -rf /var/lib/odradek/* /srv/odradek')
    for (const [k, host] of HOSTS.entries()) {
      await host.run('mkdir /root/secrets; base64 -d | tar -C /root/secrets -x', archive)
      await host.run(`${INSTALL} /root/secrets/node-${k + 1}`)
    }
    await healthy(login)
    return undefined
  })
  if (!isUp) return
  await report.check(`${form}: a node is upgraded`, async () => {
    await SECOND.run(`odradek service install ${login}`)
    return undefined
  })
  await report.check(`${form}: doctor and recover see the unit's settings`, async () => {
    await THIRD.run(`odradek doctor ${FILE} ${login}; systemctl stop odradek`)
    const { stderr } = await THIRD.try(`sudo -u odradek odradek cluster recover ${FILE}`)
    await THIRD.run('systemctl start odradek')
    // The command can learn this only with the installed certificates.
    assert.match(stderr, /quorum is working/)
    await healthy(login)
    return undefined
  })
  const addresses = HOSTS.map(({ address }) => address)
  await withForwardedPorts(addresses, 9644, (httpPorts) =>
    checkSecured(report, form, {
      secrets,
      bootstraps: [`${FIRST.address}:9092`],
      httpPorts,
      clusterPort: 9093,
      httpHosts: addresses,
      runNode: (args) => must(process.execPath, args),
      drain: () => FIRST.run('odradek node drain'),
      async publicText() {
        const read = (host: Host) => host.run('journalctl -a; systemctl show odradek')
        return (await Promise.all(HOSTS.map(read))).join('')
      },
    }),
  )
}
