/**
 * Record values that identify their writer. The padding is derived from the name, so a consumer can
 * detect any corrupt byte.
 */
const SEPARATOR = 0x7c

/** `name` must not contain '|'. */
export function encodePayload(name: string, paddingBytes: number): Buffer {
  const head = Buffer.from(`${name}|`)
  const payload = Buffer.allocUnsafe(head.length + paddingBytes)
  head.copy(payload)
  pad(payload, head.length)
  return payload
}

/** Returns the name, or 'damaged: ' followed by the start of a corrupt payload. */
export function decodePayload(payload: Buffer | null): string {
  if (payload === null) return 'damaged: no value'
  const end = payload.indexOf(SEPARATOR)
  if (end < 0) return `damaged: ${payload.toString('latin1', 0, 40)}`
  const expected = Buffer.allocUnsafe(payload.length)
  payload.copy(expected, 0, 0, end + 1)
  pad(expected, end + 1)
  if (!expected.equals(payload)) return `damaged: ${payload.toString('latin1', 0, 40)}`
  return payload.toString('latin1', 0, end)
}

function pad(payload: Buffer, from: number): void {
  let state = payload.length
  for (let i = 0; i < from; i++) state = (Math.imul(state, 31) + payload[i]!) | 0
  for (let i = from; i < payload.length; i++) {
    state = (Math.imul(state, 1664525) + 1013904223) | 0
    payload[i] = state >>> 24
  }
}
