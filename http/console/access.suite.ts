/** Uses the console in Chromium with passwords, ACLs, HTTPS and tokens, and without a login. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { fileURLToPath } from 'node:url'
import { until } from '../../base/testing/until.ts'
import { SCHEMA_NOT_FOUND, SUBJECT_NOT_FOUND } from '../../libraries/schemas/rest-types.ts'
import { startApiCluster, startSecuredCluster } from '../testing/api-cluster.ts'
import { TOKEN_AUDIENCE, TokenLogin } from '../testing/token-login.ts'
import { Tab, useBrowser } from './testing/browser.ts'
import { DevCluster, paste } from './testing/dev-cluster.ts'

describe('console: access', () => {
  let cluster: DevCluster
  let tab: Tab

  const {
    open: openTab,
    reopen,
    test,
  } = useBrowser(
    () => cluster.nodes[0]!.url,
    (opened) => {
      tab = opened
    },
  )

  const logIn = async (username: string, secret: string) => {
    await tab.fill('User name', username)
    await tab.fill('Password', secret)
    await tab.press('Log in')
  }

  const search = (filter: string) => tab.search('filter', filter)

  describe('with login and ACLs', () => {
    const password = 'correct horse battery'

    before(async () => {
      cluster = new DevCluster()
      await cluster.start('--nodes', '1', '--secure')
      await cluster.run(['topic', 'create', 'orders', 'salaries'])
      await cluster.run(['produce', 'orders', 'an order'])
      await cluster.run(['user', 'add', 'alice', '--password-stdin'], `${password}\n`)
      await cluster.run(['acl', 'allow', 'read', '--user', 'alice', '--topic', 'orders'])
    })
    after(() => cluster.stop())

    test('shows a restricted user only what their ACLs allow', async () => {
      tab.expect(/status of 40[13]/)
      await tab.visit('topics/orders')
      await logIn('alice', 'wrong')
      await tab.page.getByRole('alert').waitFor()
      await tab.assertAccessible()
      await logIn('alice', password)
      await tab.seesRow('an order')
      await tab.press('Produce')
      await tab.sees('Your ACLs do not allow this operation.')
      await tab.press('Close')
      for (const path of ['', 'topics']) {
        await tab.visit(path)
        await tab.seesRow('orders')
        assert.ok(!(await tab.textOf('main')).includes('salaries'))
      }
      await tab.visit('topics/salaries')
      await tab.sees('Access denied')
      await tab.press('Log out')
      await tab.press('Log out here')
      await tab.page.getByLabel('Password').waitFor()
      await tab.page.reload()
      await tab.page.getByLabel('Password').waitFor()
    })

    test('shows a restricted user an overview without errors or wrong times', async () => {
      // The chart is a canvas, so its labels are recorded as they are drawn.
      await tab.page.addInitScript(`{
        const { fillText } = CanvasRenderingContext2D.prototype
        window.drawn = []
        CanvasRenderingContext2D.prototype.fillText = function (text, ...rest) {
          window.drawn.push(text)
          fillText.call(this, text, ...rest)
        }
      }`)
      await tab.visit('')
      await logIn('alice', password)
      await tab.sees('No problems found')
      await tab.assertAccessible()
      const drawn = await tab.page.evaluate<string[]>('window.drawn')
      const labels = drawn.filter((text) => String(text).includes(':'))
      const recent = Array.from({ length: 120 }, (_, ago) =>
        new Date(Date.now() - 1000 * ago).toTimeString().slice(0, 8),
      )
      assert.ok(labels.length > 0 && labels.every((text) => recent.includes(text)), `${labels}`)
    })

    test('Why was my request denied?', async () => {
      await tab.visit('access')
      await logIn(cluster.credentials.username, cluster.credentials.password)
      await tab.fill('Principal', 'alice')
      await tab.fill('Resource name', 'orders')
      await tab.press('Check')
      await tab.seesRow('User:alice', 'allow', 'read', 'orders')
      await tab.choose('Operation', 'write')
      await tab.press('Check')
      await tab.sees(/^Denied$/)
      await tab.sees(/odradek acl allow write/)
      await tab.assertAccessible()
      await tab.visit('access?principal=User:bob&operation=read&resource=group&name=billing')
      const name = tab.page.getByLabel('Resource name')
      await until('the form follows the link', async () => (await name.inputValue()) === 'billing')
      assert.equal(await tab.page.getByLabel('Principal').inputValue(), 'User:bob')
      await tab.follow('Users and roles')
      await tab.follow('alice')
      await tab.seesRow('User:alice', 'read', 'orders')
    })

    test('prints a command that works as pasted', async () => {
      await tab.visit('topics')
      await logIn(cluster.credentials.username, cluster.credentials.password)
      await tab.press('Create topic')
      await tab.fill('Name', 'pasted')
      await tab.sees(`--command-config ${cluster.clientFile}`)
      await paste(await tab.textOf('.command code'))
      assert.match(await cluster.run(['topic', 'list']), /pasted/)
      await tab.press('Cancel')
      await tab.visit('schemas')
      await tab.sees(/schema register .* -b /)
      assert.doesNotMatch(await tab.textOf('.command code'), /--registry/)
      const file = fileURLToPath(cluster.write('order.avsc', '"long"'))
      await paste((await tab.textOf('.command code')).replace('order.avsc', file))
      await tab.page.reload()
      await tab.seesRow('orders-value')
    })

    test('checks a request again after a grant, and ignores spaces around the name', async () => {
      await tab.visit('access')
      await logIn(cluster.credentials.username, cluster.credentials.password)
      await tab.fill('Principal', 'alice')
      await tab.fill('Resource name', 'orders ')
      await tab.press('Check')
      await tab.sees(/^Allowed$/)
      await tab.fill('Resource name', 'invoices')
      await tab.press('Check')
      await tab.sees(/^Denied$/)
      // The page also polls, which must not hide that the button does nothing.
      await tab.page.clock.install()
      await tab.page.reload()
      await tab.sees(/^Denied$/)
      await tab.page.clock.pauseAt(Date.now() + 2000)
      await paste(await tab.textOf('.command code'))
      await tab.press('Check')
      await tab.page.clock.runFor(200)
      await tab.sees(/^Allowed$/, 5000)
    })

    test('returns to the login form when the session ends', async () => {
      tab.expect(/status of 401/)
      await tab.visit('topics')
      await logIn('alice', password)
      await tab.seesRow('orders')
      await tab.page.context().clearCookies()
      await tab.page.getByLabel('Password').waitFor()
    })
  })

  describe('with HTTPS, tokens and a schema registry', () => {
    const tokens = new TokenLogin()
    const ORDER = { type: 'record', name: 'Order', fields: [{ name: 'id', type: 'long' }] }
    const REFUND = 'syntax = "proto3"; message Refund { string reason = 1; }'
    const schemas = new Map<string | undefined, object>([
      ['/subjects', []],
      ['/schemas/ids/1', { schema: JSON.stringify(ORDER) }],
      ['/schemas/ids/2', { schema: REFUND, schemaType: 'PROTOBUF' }],
    ])
    const registry = createServer(({ url }, response) => {
      response.writeHead(schemas.has(url) ? 200 : 404, { connection: 'close' })
      const code = url!.startsWith('/subjects/') ? SUBJECT_NOT_FOUND : SCHEMA_NOT_FOUND
      response.end(JSON.stringify(schemas.get(url) ?? { error_code: code, message: 'Not found' }))
    })
    /** The certificate is signed by the CA of `odradek dev`, which Chromium does not know. */
    const openSecurely = (path: string) =>
      reopen(cluster.nodes[0]!.url, { ignoreHTTPSErrors: true }).then(() => tab.visit(path))
    const logInAsAdmin = () => logIn(cluster.credentials.username, cluster.credentials.password)

    before(async () => {
      await once(registry.listen(0, '127.0.0.1'), 'listening')
      cluster = new DevCluster()
      const settings = {
        'http.tls': 'node',
        'http.schema.registry.url': `http://127.0.0.1:${(registry.address() as AddressInfo).port}`,
        'sasl.enabled.mechanisms': 'SCRAM-SHA-512,OAUTHBEARER',
        ...tokens.settings((keySet) => cluster.write('keys.json', keySet)),
      }
      const flags = Object.entries(settings).flatMap((pair) => ['--set', pair.join('=')])
      await cluster.start('--secure', ...flags)
      await cluster.run(['topic', 'create', 'orders', 'salaries'])
      await cluster.run(['acl', 'allow', 'read', '--user', 'alice', '--topic', 'orders'])
    })
    after(async () => {
      registry.close()
      await cluster.stop()
    })

    test('is served over HTTPS at the printed address, with a secure cookie', async () => {
      assert.match(cluster.output, /web console: https:/)
      await openSecurely('')
      await logInAsAdmin()
      await tab.sees('3 of 3')
      const [cookie] = await tab.page.context().cookies()
      assert.deepEqual([cookie!.secure, cookie!.httpOnly], [true, true])
      await tab.press('Kill node 1')
      const link = tab.page.getByRole('link', { name: 'Open node 2' })
      assert.equal(await link.getAttribute('href'), `${cluster.nodes[1]!.url}#/`)
      await tab.press('Close')
      await tab.visit('timeline?category=admin')
      await tab.seesRow('An ACL was created', 'User:admin from 127.0.0.1 (odradek-cli)')
    })

    test('accepts a token, and rejects one for another audience', async () => {
      await openSecurely('topics')
      tab.expect(/status of 401/)
      const logInWith = async (audience: string) => {
        await tab.fill('Token', tokens.token(audience))
        await tab.press('Log in')
      }
      await tab.choose('Method', 'token')
      await logInWith('other')
      await tab.page.getByRole('alert').waitFor()
      await tab.assertAccessible()
      await logInWith(TOKEN_AUDIENCE)
      await tab.seesRow('orders')
      await tab.sees('alice')
      assert.ok(!(await tab.textOf('main')).includes('salaries'))
      await tab.visit('timeline?category=admin')
      await tab.seesRow('Topic orders was created')
      assert.ok(!(await tab.textOf('main')).includes('User:admin'))
    })

    test('ends the sessions on all nodes only if the user chooses that', async () => {
      await openSecurely('topics')
      // The page polls until the logout has a response, which waits for the other nodes.
      tab.expect(/status of 401/)
      await logInAsAdmin()
      await tab.seesRow('orders')
      const other = new Tab(await tab.page.context().newPage(), cluster.nodes[1]!.url)
      await other.visit('topics')
      await other.fill('User name', cluster.credentials.username)
      await other.fill('Password', cluster.credentials.password)
      await other.press('Log in')
      await other.seesRow('orders')
      await tab.press('Log out')
      await tab.sees('anyone else who is logged in as')
      await tab.assertAccessible()
      await tab.press('Log out here')
      await logInAsAdmin()
      await other.page.reload()
      await other.seesRow('orders')
      await tab.press('Log out')
      await tab.press('Log out everywhere')
      await tab.sees('You are logged out on every node')
      await other.page.getByLabel('Password').waitFor()
      await logInAsAdmin()
      // A rejected poll reloads the session, and that response arrives after the logout's.
      const reload = Promise.withResolvers<void>()
      await tab.page.route('**/session', async (route) => {
        if (route.request().method() === 'GET') await reload.promise
        await route.continue()
      })
      process.kill(cluster.nodes[2]!.pid, 'SIGSTOP')
      try {
        await tab.press('Log out')
        await tab.press('Log out everywhere')
        await tab.sees('Node 3 did not respond')
        reload.resolve()
        await tab.page.waitForTimeout(1000)
        await tab.sees('You may still be logged in there.')
      } finally {
        process.kill(cluster.nodes[2]!.pid, 'SIGCONT')
      }
      await until('node 3 is back', () =>
        cluster.run(['cluster', 'health']).then(
          () => true,
          () => false,
        ),
      )
    })

    test('decodes and searches records with the schemas of the registry', async () => {
      await openSecurely('topics/orders')
      await logInAsAdmin()
      await tab.sees('No records here')
      for (const value of [
        '00000000018280808080808020',
        '0000000002000a046c617465',
        '000000000902',
      ]) {
        await tab.press('Produce')
        await tab.choose('Value encoding', 'hex')
        await tab.fill('Value', value)
        await tab.press('Produce')
        await tab.page.locator('dialog[open]').waitFor({ state: 'detached' })
      }
      await tab.page.reload()
      await tab.seesRow('9007199254740993')
      await tab.seesRow('"reason"', '"late"')
      await tab.seesRow('unknown schema 9', /00 ?00 ?00 ?00 ?09 ?02/)
      await tab.assertAccessible()
      await search('value.id = 9007199254740993')
      await tab.sees(/^1 match\./)
      await tab.page.locator('.row-link').click()
      await tab.sees('schema 1')
      await tab.assertAccessible()
    })

    test('counts lost records although clients must authenticate', async () => {
      await openSecurely('')
      await logInAsAdmin()
      await tab.press('Isolate node 3')
      await tab.seesRow(/Lost records\s*0/, /[1-9]\d* read back/)
    })
  })

  it("asks for the user's own properties file outside `odradek dev`", async () => {
    const secured = await startSecuredCluster(['admin'])
    try {
      await openTab(`${secured.nodes[0]!.url}/`)
      await tab.visit('topics')
      await logIn('admin', 'secret')
      await tab.press('Create topic')
      await tab.fill('Name', 'pasted')
      await tab.fill('Your client properties file', '/etc/my.properties')
      await tab.sees('--command-config /etc/my.properties')
      await tab.close()
    } finally {
      await secured.stop()
    }
  })

  it('explains what is disabled on a public address without login and TLS', async () => {
    // The node listens on loopback, whatever this setting says.
    const open = await startApiCluster(1, { 'http.address': '0.0.0.0:0' })
    try {
      await open.client().topic('orders', { allowAutoTopicCreation: true })
      await openTab(`${open.nodes[0]!.url}/`)
      await tab.visit('')
      await tab.sees('1 of 1')
      await tab.follow('orders')
      await tab.sees(/Records are hidden because.*other machines.*authenticates and TLS/)
      await tab.assertAccessible()
      await tab.press('Produce')
      await tab.sees(/Changes are disabled because/)
      await tab.assertAccessible()
      await tab.close()
    } finally {
      await open.stop()
    }
  })
})
