import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { inspect } from 'node:util'
import aws4 from 'aws4'
import type { ObjectStoreError, S3Location } from '../object-store.ts'
import { skip } from '../testing/skip.ts'
import { awsOrigin, type Environment } from './aws-service.ts'
import { S3Store } from './s3-store.ts'

const NO_KEYS = { accessKeyId: undefined, secretAccessKey: undefined }

describe('base/real/s3-store', () => {
  let server: Server
  let directory: string
  let respond: (request: IncomingMessage, response: ServerResponse) => void
  const requests: IncomingMessage[] = []
  const stores: S3Store[] = []

  const open = (location: Partial<S3Location> = {}, environment: Environment = {}) => {
    const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    const keys = { accessKeyId: 'SETTING', secretAccessKey: 'hush', credentialsFile: undefined }
    const place = { bucket: 'logs', region: 'eu-west-1', endpoint, isPathStyle: true }
    stores.push(new S3Store({ kind: 's3', ...place, ...keys, ...location }, environment))
    return stores.at(-1)!
  }
  const failWith = (status: number, code: string, details = '') => {
    respond = (_, response) =>
      response.writeHead(status).end(`<Error><Code>${code}</Code>${details}</Error>`)
  }
  const failureOf = (promise: Promise<unknown>): Promise<ObjectStoreError> =>
    promise.then(
      () => assert.fail('the request succeeded'),
      (error) => error,
    )
  const lastCredentials = () => {
    const { authorization, 'x-amz-security-token': token } = requests.at(-1)!.headers
    return [/Credential=(\w+)/.exec(authorization!)![1], token]
  }

  beforeEach(async () => {
    directory = mkdtempSync(join(tmpdir(), 'odradek-s3-'))
    respond = (_, response) => response.end()
    server = createServer((request, response) => {
      requests.push(request)
      request.resume().on('end', () => respond(request, response))
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
  })

  afterEach(async () => {
    for (const store of stores.splice(0)) store.close()
    server.closeAllConnections()
    await once(server.close(), 'close')
    rmSync(directory, { recursive: true })
  })

  it('signs the path, the query and the headers that the service receives', async () => {
    const store = open()
    respond = (_, response) => response.end('<ListBucketResult></ListBucketResult>')
    await store.put('a=b+c/d e', Buffer.from('abc'))
    await store.get('a=b+c/d e', { position: 0, sizeBytes: 1 })
    await store.list('a=b+c/', "d e/+='")
    for (const { method, url: path, headers: received } of requests.slice(-3)) {
      const { authorization, ...headers } = received
      const request = { service: 's3', region: 'eu-west-1', method: method!, path: path!, headers }
      const keys = { accessKeyId: 'SETTING', secretAccessKey: 'hush' }
      const signed = aws4.sign(
        Object.assign(request, { extraHeadersToInclude: { range: true } }),
        keys,
      )
      assert.equal(authorization, signed.headers!['Authorization'])
    }
    assert.match(requests.at(-1)!.url!, /=d%20e%2F%2B%3D%27/)
  })

  it("takes the region and the endpoint from the variables of Amazon's SDK", async () => {
    const unset = { region: undefined, endpoint: undefined, isPathStyle: undefined }
    const [general, own] = ['http://localhost:1', 'http://localhost:2']
    const aws = (region: string) => awsOrigin('s3', region)
    for (const [environment, expected] of [
      [{ AWS_REGION: '', AWS_DEFAULT_REGION: '', AWS_ENDPOINT_URL: '' }, aws('us-east-1')],
      [{ AWS_REGION: '', AWS_DEFAULT_REGION: 'eu-west-2' }, aws('eu-west-2')],
      [{ AWS_REGION: 'eu-west-3', AWS_DEFAULT_REGION: 'eu-west-2' }, aws('eu-west-3')],
      [{ AWS_ENDPOINT_URL: general, AWS_ENDPOINT_URL_S3: '' }, general],
      [{ AWS_ENDPOINT_URL: general, AWS_ENDPOINT_URL_S3: own }, own],
      [{ AWS_ENDPOINT_URL: own, AWS_IGNORE_CONFIGURED_ENDPOINT_URLS: 'true' }, aws('us-east-1')],
    ] as const) {
      assert.equal(open(unset, environment).name, `bucket logs at ${expected}`)
    }
    for (const value of ['localhost:9000', 'http://a:hush@b', 'http://a b']) {
      for (const name of ['AWS_ENDPOINT_URL', 'AWS_REGION']) {
        const message = new RegExp(`^The variable ${name} must(?!.*hush)`)
        assert.throws(() => open(unset, { [name]: value }), { name: 'UserError', message })
      }
    }
    const endpoint = `http://localhost:${(server.address() as AddressInfo).port}`
    assert.ok(open({ endpoint }, { AWS_ENDPOINT_URL_S3: own }).name.endsWith(endpoint))
    await open(unset, { AWS_ENDPOINT_URL: endpoint }).get('key')
    assert.equal(requests.at(-1)!.url, '/logs/key')
  })

  it('takes credentials from the settings, a file or the environment, in that order', async () => {
    const environment = {
      AWS_ACCESS_KEY_ID: 'VARIABLE',
      AWS_SECRET_ACCESS_KEY: 'hush',
      AWS_SESSION_TOKEN: 'a/token+=',
    }
    const credentialsFile = join(directory, 'credentials')
    const section = (name: string, id: string) =>
      `[${name}]\r\naws_access_key_id = ${id}\r\naws_secret_access_key = hush\r\n`
    writeFileSync(credentialsFile, section('default', 'FILE') + section('other', 'PROFILE'))
    const used = async (location: Partial<S3Location>, more = {}) => {
      await open(location, { ...environment, ...more }).get('key')
      return lastCredentials()
    }
    const fromFile = { ...NO_KEYS, credentialsFile }
    assert.deepEqual(await used({}), ['SETTING', undefined])
    assert.deepEqual(await used(fromFile), ['FILE', undefined])
    assert.deepEqual(await used(fromFile, { AWS_PROFILE: 'other' }), ['PROFILE', undefined])
    assert.deepEqual(await used(fromFile, { AWS_PROFILE: '' }), ['FILE', undefined])
    assert.deepEqual(await used(NO_KEYS), ['VARIABLE', 'a/token+='])
    assert.match(requests.at(-1)!.headers.authorization!, /SignedHeaders=.*x-amz-security-token/)
    assert.match((await failureOf(open(NO_KEYS).get('key'))).message, /No S3 credentials/)
  })

  it('reloads an expired token, and never quotes a credential', async () => {
    const credentialsFile = join(directory, 'credentials')
    const renew = (token: string) => {
      const keys = 'aws_access_key_id=HUSHID\naws_secret_access_key=hush'
      writeFileSync(credentialsFile, `${keys}\naws_session_token=${token}\n`)
    }
    renew('hush-old')
    const store = open({ ...NO_KEYS, credentialsFile })
    failWith(400, 'ExpiredToken', '<Message>HUSHID</Message><Token-0>hush-old</Token-0>')
    const expired = await failureOf(store.get('key'))
    assert.match(expired.message, /have expired/)
    renew('hush\u0001broken')
    const malformed = await failureOf(store.get('key'))
    assert.doesNotMatch(inspect([expired, malformed], { depth: 10 }), /hush/i)
    renew('hush-new')
    respond = (_, response) => response.end()
    await store.get('key')
    assert.deepEqual(lastCredentials(), ['HUSHID', 'hush-new'])
  })

  it('concludes that an object is gone only from NoSuchKey', async () => {
    const store = open()
    for (const [status, code, expected] of [
      [404, 'NoSuchKey', 'missing'],
      [404, 'NoSuchBucket', 'rejected'],
      [404, '', 'rejected'],
      [403, 'AccessDenied', 'rejected'],
      [307, 'TemporaryRedirect', 'rejected'],
      [400, 'RequestTimeout', 'unavailable'],
      [400, 'KMS.ThrottlingException', 'throttled'],
      [400, 'KMS.KMSInternalException', 'unavailable'],
      [400, 'KMS.DisabledException', 'rejected'],
      [500, 'InternalError', 'unavailable'],
      [429, '', 'throttled'],
      [503, 'SlowDown', 'throttled'],
    ] as const) {
      failWith(status, code)
      assert.equal((await failureOf(store.get('key'))).code, expected, `${status} ${code}`)
    }
    respond = (_, response) =>
      response.writeHead(200, { 'content-length': 9 }).write('half', () => response.destroy())
    assert.equal((await failureOf(store.get('key'))).code, 'unavailable')
  })

  it('removes the quotes around a credential from any source', async () => {
    const credentialsFile = join(directory, 'credentials')
    for (const quote of ['"', "'"]) {
      const [id, secret, token] = ['ID', 'hush', 'TOKEN'].map((text) => quote + text + quote)
      const keys = `aws_access_key_id=${id}\naws_secret_access_key=${secret}`
      writeFileSync(credentialsFile, `${keys}\naws_session_token=${token}\n`)
      const variables = { AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: secret }
      await open({ ...NO_KEYS, credentialsFile }).get('key')
      assert.deepEqual(lastCredentials(), ['ID', 'TOKEN'])
      await open(NO_KEYS, { ...variables, AWS_SESSION_TOKEN: token }).get('key')
      assert.deepEqual(lastCredentials(), ['ID', 'TOKEN'])
      await open({ accessKeyId: id, secretAccessKey: secret }).get('key')
      assert.deepEqual(lastCredentials(), ['ID', undefined])
    }
  })

  it('asks for encryption with the KMS key, in a signed header of puts only', async () => {
    const store = open({ kmsKeyId: 'alias/logs' })
    await store.put('key', Buffer.from('abc'))
    const { headers } = requests.at(-1)!
    assert.equal(headers['x-amz-server-side-encryption'], 'aws:kms')
    assert.equal(headers['x-amz-server-side-encryption-aws-kms-key-id'], 'alias/logs')
    assert.match(headers.authorization!, /SignedHeaders=.*aws-kms-key-id/)
    await store.get('key')
    assert.equal(requests.at(-1)!.headers['x-amz-server-side-encryption'], undefined)
  })

  it("explains a redirect, and knows the domain of China's regions", async () => {
    failWith(307, 'TemporaryRedirect')
    assert.match((await failureOf(open().get('key'))).message, /redirected.*endpoint\.url/)
    assert.match(awsOrigin('s3', 'cn-north-1'), /\.com\.cn$/)
    assert.match(awsOrigin('s3', 'ca-central-1'), /\.com$/)
  })

  it("names the bucket's region", async () => {
    failWith(400, 'AuthorizationHeaderMalformed', '<Region>eu-central-1</Region>')
    assert.match((await failureOf(open().get('key'))).message, /eu-central-1, not eu-west-1/)
  })

  it('fails a put that gets status 416', async () => {
    failWith(416, 'InvalidRange')
    assert.match((await failureOf(open().put('key', Buffer.from('abc')))).message, /HTTP 416/)
  })

  it('fails a put that is confirmed before its body was sent', async function () {
    if (process.platform === 'win32') skip(this, 'Windows buffers a write of any size')
    server.removeAllListeners('request')
    server.on('request', (request, response) => {
      request.socket.pause()
      response.writeHead(200, { 'content-length': 0 }).flushHeaders()
    })
    const failure = await failureOf(open().put('key', Buffer.alloc(32 * 1024 * 1024)))
    assert.equal(failure.code, 'unavailable')
  })

  it('lists the sizes of objects, and an archived one as empty', async () => {
    const entry = (key: string, storageClass: string) =>
      `<Contents><Key>${key}</Key><Size>7</Size>` +
      `<StorageClass>${storageClass}</StorageClass></Contents>`
    const entries = entry('a/b', 'STANDARD') + entry('a/c', 'GLACIER')
    respond = (_, response) => response.end(`<ListBucketResult>${entries}</ListBucketResult>`)
    const { sizes } = await open().list('a/', undefined, true)
    assert.deepEqual(Object.fromEntries(sizes!), { 'a/b': 7, 'a/c': 0 })
  })

  it('checksums a put, follows a list, and cuts out a range that was ignored', async () => {
    const store = open()
    await store.put('a=b/c', Buffer.from('abc'))
    assert.equal(requests.at(-1)!.url, '/logs/a%3Db/c')
    assert.equal(requests.at(-1)!.headers['content-md5'], 'kAFQmDzST7DWlj99KOF/cg==')
    assert.equal((await failureOf(store.list('a/'))).code, 'rejected')
    const page =
      '<ListBucketResult><IsTruncated>true</IsTruncated><Key>a/b</Key><Key>a/c/</Key>' +
      '<NextContinuationToken>x&amp;y</NextContinuationToken></ListBucketResult>'
    respond = (_, response) => response.end(page)
    assert.deepEqual(await store.list('a/', 'p+q'), { keys: ['a/b'], next: 'x&y' })
    assert.match(requests.at(-1)!.url!, /continuation-token=p%2Bq/)
    assert.equal(String(await store.get('key', { position: 1, sizeBytes: 4 })), 'List')
  })
})
