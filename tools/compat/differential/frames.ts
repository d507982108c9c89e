/** Sends malformed frames, and compares whether a broker responds, disconnects or waits. */
import { connect } from 'node:net'
import { produce } from '../../../base/wire/messages/00-produce.ts'
import { fetch } from '../../../base/wire/messages/01-fetch.ts'
import { metadata } from '../../../base/wire/messages/03-metadata.ts'
import { findCoordinator } from '../../../base/wire/messages/10-find-coordinator.ts'
import { listGroups } from '../../../base/wire/messages/16-list-groups.ts'
import { apiVersions } from '../../../base/wire/messages/18-api-versions.ts'
import { registry } from '../../../kafka/api/registry.ts'
import type { Side } from './side.ts'

/** All frames are sent concurrently, and a busy machine needs seconds to accept the sockets. */
const WAIT_MS = 10_000
const CORRELATION_ID = 77

const int16 = (value: number) => {
  const bytes = Buffer.alloc(2)
  bytes.writeInt16BE(value)
  return bytes
}
const int32 = (value: number) => {
  const bytes = Buffer.alloc(4)
  bytes.writeInt32BE(value)
  return bytes
}
const text = (value: string) => Buffer.concat([int16(Buffer.byteLength(value)), Buffer.from(value)])
const hex = (bytes: string) => Buffer.from(bytes.replaceAll(' ', ''), 'hex')

/** A Fetch v4 body without partitions or a wait time. */
const NO_FETCH = hex('ffffffff 00000000 00000000 00000000 00 00000000')

/** Builds a v1 request header, or a v2 header with no tagged fields for flexible versions. */
function header(key: number, version: number, isFlexible = false, clientId = text('raw')): Buffer {
  const tags = isFlexible ? hex('00') : hex('')
  return Buffer.concat([int16(key), int16(version), int32(CORRELATION_ID), clientId, tags])
}

const framed = (...parts: Buffer[]) => {
  const body = Buffer.concat(parts)
  return Buffer.concat([int32(body.length), body])
}

/** Sends bytes on a new connection, and returns a short description of the outcome. */
async function outcomeOf(port: number, bytes: Buffer): Promise<string> {
  const socket = connect({ host: '127.0.0.1', port })
  const received: Buffer[] = []
  return await new Promise((resolve) => {
    const end = (word: string) => {
      clearTimeout(timer)
      socket.destroy()
      resolve(word)
    }
    const timer = setTimeout(() => end('silence'), WAIT_MS)
    socket.on('error', () => end('closed'))
    socket.on('close', () => end('closed'))
    socket.on('data', (chunk: Buffer) => {
      received.push(chunk)
      const all = Buffer.concat(received)
      if (all.length < 8 || all.length < 4 + all.readInt32BE(0)) return
      const isOurs = all.readInt32BE(4) === CORRELATION_ID
      end(isOurs ? 'answered' : `answered to ${all.readInt32BE(4)}`)
    })
    socket.write(bytes)
  })
}

function odd(): Record<string, Buffer> {
  const ask = (key: number, version: number, ...body: Buffer[]) =>
    framed(header(key, version), ...body)
  const flexible = (key: number, version: number, ...body: Buffer[]) =>
    framed(header(key, version, true), ...body)
  const named = hex('00000001 0001')
  return {
    'a size of zero': int32(0),
    'a size below zero': int32(-1),
    'a size beyond all limits': int32(0x7fffffff),
    HTTP: Buffer.from('GET / HTTP/1.1\r\nHost: localhost\r\n\r\n'),
    'a TLS hello': hex('16030100c8010000c40303'),
    'a header that is cut': framed(hex('0003 0001')),
    'an unknown key': ask(999, 0),
    'a key below zero': ask(-1, 0),
    'a version below zero': ask(metadata.key, -1),
    LeaderAndIsr: ask(4, 0),
    UpdateMetadata: ask(6, 0),
    'Vote, which is for controllers': ask(52, 0),
    'no client id': framed(header(listGroups.key, 0, false, int16(-1))),
    'an empty client id': framed(header(listGroups.key, 0, false, text(''))),
    'a client id that is cut': framed(hex('0010 0000 0000004d 00ff 61')),
    'a client id that is not UTF-8': framed(header(listGroups.key, 0, false, hex('0002 c328'))),
    'unknown tags in the header': framed(
      header(listGroups.key, 3),
      hex('01 07 02 abcd'),
      hex('00'),
    ),
    'unknown tags in the body': flexible(listGroups.key, 3, hex('01 07 02 abcd')),
    'tags in the wrong order': flexible(listGroups.key, 3, hex('02 07 00 06 00')),
    'a tag twice': flexible(listGroups.key, 3, hex('02 07 00 07 00')),
    'bytes behind a body': ask(listGroups.key, 0, hex('00000000')),
    'bytes behind a flexible body': flexible(listGroups.key, 3, hex('00 0000')),
    'a topic that is not UTF-8': ask(metadata.key, 1, named.subarray(0, 4), hex('0002 c328')),
    'a topic that is null': ask(metadata.key, 1, named.subarray(0, 4), hex('ffff')),
    'a topic that is cut': ask(metadata.key, 1, named.subarray(0, 4), hex('0009 61')),
    'more topics than bytes': ask(metadata.key, 1, hex('7fffffff')),
    'a count below null': ask(metadata.key, 1, hex('fffffffe')),
    'a boolean of two': ask(metadata.key, 4, hex('00000000 02')),
    'a coordinator of an odd kind': ask(findCoordinator.key, 1, text('g'), hex('09')),
    'an odd isolation level': ask(fetch.key, 4, Buffer.from(NO_FETCH).fill(7, 16, 17)),
    'ApiVersions of tomorrow': framed(header(apiVersions.key, 99, true), hex('abcdef')),
    'bytes behind a fetch': ask(fetch.key, 4, NO_FETCH, hex('0000')),
    'bytes behind a produce': ask(produce.key, 3, hex('ffff 0001 00000000 00000000'), hex('0000')),
    'ApiVersions with rest': ask(apiVersions.key, 0, hex('0000')),
  }
}

export async function sendingFrames(side: Side): Promise<void> {
  const all = Object.entries(odd())
  for (const { name, key, versions } of registry) {
    if (key === apiVersions.key) continue
    all.push([`${name}, one version too new`, framed(header(key, versions[1] + 1, true))])
    if (versions[0] > 0) all.push([`${name}, too old`, framed(header(key, versions[0] - 1))])
    all.push([`${name} without a body`, framed(header(key, versions[1], true))])
  }
  await Promise.all(
    all.map(async ([label, bytes]) => side.note(label, await outcomeOf(side.port, bytes))),
  )
}
