/** Turns the lines and options of `produce` into records. */
import { isUtf8 } from 'node:buffer'
import { UserError } from '../../base/errors.ts'
import {
  type ByteRange,
  bufferOf,
  type NewValue,
  rangeOf,
} from '../../base/wire/batch/new-value.ts'
import type { OutgoingRecord } from '../../libraries/client/producer.ts'
import { EXIT, int32 } from '../client/session.ts'
import { fromBase64, isFromConsume, recordOfJson } from './json-record.ts'
import type { FieldOptions } from './record-fields.ts'

export interface RecordOptions extends FieldOptions {
  readonly key?: string
  readonly keySeparator?: string
  readonly partition?: string
  readonly header?: readonly string[]
  readonly input?: 'text' | 'json' | 'csv'
  readonly delimiter?: string
  readonly columns?: string
  readonly headerRow?: boolean
  readonly charset?: string
  readonly base64?: boolean
  readonly nullMarker?: string
  readonly repartition?: boolean
  readonly schema?: boolean
}

const CR = 0x0d

export class LineParser {
  readonly #options: RecordOptions
  readonly #notify: (message: string) => void
  readonly #key: Buffer | null
  readonly #separator: Buffer | undefined
  readonly #nullMarker: Buffer | undefined
  readonly #headers: readonly { key: string; value: Buffer }[]
  readonly #partition: number | undefined
  readonly #warned = new Set<string>()
  /** Undefined until the first line shows the format. */
  #isJson: boolean | undefined

  /** Throws UserError for an invalid option. */
  constructor(options: RecordOptions, notify: (message: string) => void) {
    const { key, keySeparator, nullMarker, partition, input, base64 } = options
    this.#options = options
    this.#notify = notify
    this.#separator = keySeparator === undefined ? undefined : separatorOf(keySeparator)
    this.#nullMarker = nullMarker === undefined ? undefined : Buffer.from(nullMarker)
    this.#key = key === undefined ? null : this.#keyOf(rangeOf(Buffer.from(key)))
    this.#headers = (options.header ?? []).map(headerOf)
    this.#partition = partition === undefined ? undefined : int32(partition, '--partition')
    const isForText = keySeparator !== undefined || nullMarker !== undefined || base64 === true
    if (isForText && input === 'json') {
      const names = '--key-separator, --null-marker or --base64'
      throw new UserError(`--input json cannot be used with ${names}`, EXIT.usage)
    }
    if (input === 'csv' && (keySeparator !== undefined || base64 || options.charset === 'binary')) {
      const names = '--key-separator, --base64 or --charset binary'
      throw new UserError(`--input csv cannot be used with ${names}`, EXIT.usage)
    }
    if (options.delimiter !== undefined && (input !== 'csv' || options.delimiter === '')) {
      throw new UserError('--delimiter needs a character, and --input csv', EXIT.usage)
    }
    if (input !== 'csv' && (options.columns !== undefined || options.headerRow))
      throw new UserError('--columns and --header-row need --input csv', EXIT.usage)
    if (isForText || input !== undefined) this.#isJson = input === 'json'
  }

  /** Returns a record with this value, and everything else from the options. */
  ofValue(value: NewValue | null, key = this.#key): OutgoingRecord {
    return { key, value, headers: this.#headers, partition: this.#partition }
  }

  /** Throws UserError. */
  ofText(line: ByteRange): OutgoingRecord {
    const separator = this.#separator
    // Searching for a number is faster than for a buffer of one byte.
    const wanted = separator?.length === 1 ? separator[0] : separator
    const at = wanted === undefined ? -1 : bufferOf(line).indexOf(wanted)
    if (at < 0) {
      if (separator !== undefined && this.#key === null) {
        const advice = 'pass --key for such lines, or write the --null-marker as their key'
        throw new UserError(`there is no key separator '${this.#options.keySeparator}'; ${advice}`)
      }
      return this.ofValue(this.#field(line, 'value'))
    }
    const { bytes, start, length } = line
    const skipped = at + separator!.length
    const value = this.#field({ bytes, start: start + skipped, length: length - skipped }, 'value')
    return this.ofValue(value, this.#keyOf({ bytes, start, length: at }))
  }

  /**
   * Returns undefined for a blank line where JSON or a key is expected. `isText` comes from
   * `Lines`. Throws UserError.
   */
  ofLine(line: ByteRange, number: number, isText = false): OutgoingRecord | undefined {
    const { input, schema, keyField, timestampField } = this.#options
    if (input === 'csv') return line.length === 0 ? undefined : this.ofValue(line)
    const needsJson = this.#isJson || schema || (keyField ?? timestampField) !== undefined
    if (needsJson && isBlank(line) && !this.#isNull(line)) {
      return undefined
    }
    if (line.length === 0 && this.#separator !== undefined && this.#key === null) return undefined
    if (this.#isJson === undefined) {
      this.#isJson = isFromConsume(bufferOf(line))
      if (this.#isJson) {
        this.#notify('copying the records of `consume -o json`; --input text sends each line as is')
      }
    }
    if (this.#isJson) return this.#ofJson(line, isText)
    if (this.#options.repartition === true) throw new UserError('--repartition needs JSON input')
    if (!isText && this.#options.charset === undefined) this.#checkText(bufferOf(line), number)
    return this.ofText(line)
  }

  #checkText(line: Buffer, number: number): void {
    if (!isUtf8(line) || line.includes(0)) {
      this.#warn(number, 'is not UTF-8 text and is sent unchanged; use --charset to convert text')
    }
    if (line.includes(CR)) {
      this.#warn(number, 'contains a carriage return, which is kept; only LF and CRLF end a line')
    }
  }

  #ofJson(line: ByteRange, isText: boolean): OutgoingRecord {
    const { key, value, headers = [], partition, timestampMs } = recordOfJson(line, isText)
    return {
      key: this.#key ?? key ?? null,
      value,
      headers: headers.length === 0 ? this.#headers : [...headers, ...this.#headers],
      partition: this.#partition ?? (this.#options.repartition === true ? undefined : partition),
      timestampMs,
    }
  }

  #keyOf(range: ByteRange): Buffer | null {
    const key = this.#field(range, 'key')
    return key && bufferOf(key)
  }

  #field(range: ByteRange, what: string): NewValue | null {
    if (this.#isNull(range)) return null
    return this.#options.base64 ? fromBase64(bufferOf(range).toString('latin1'), what) : range
  }

  #isNull(range: ByteRange): boolean {
    return this.#nullMarker?.length === range.length && this.#nullMarker.equals(bufferOf(range))
  }

  /** Reports only the first line with each problem. */
  #warn(number: number, problem: string): void {
    if (this.#warned.has(problem)) return
    this.#warned.add(problem)
    this.#notify(`warning: line ${number} ${problem}`)
  }
}

function isBlank({ bytes, start, length }: ByteRange): boolean {
  for (let at = start; at < start + length; at++) if (bytes[at]! > 0x20) return false
  return true
}

/** A shell passes '\t' as two characters, and nobody means those. */
function separatorOf(text: string): Buffer {
  return Buffer.from(text.replaceAll('\\t', '\t'))
}

function headerOf(text: string): { key: string; value: Buffer } {
  const at = text.indexOf('=')
  if (at < 1) throw new UserError(`--header must be name=value, not '${text}'`, EXIT.usage)
  return { key: text.slice(0, at), value: Buffer.from(text.slice(at + 1)) }
}
