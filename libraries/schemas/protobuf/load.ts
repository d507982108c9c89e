/** Loads a Protobuf schema and its imports, each of which is text or a descriptor in base64. */
import { messageOf } from '../../../base/errors.ts'
import { IMPORTS_MAX, InvalidSchemaError } from '../schema.ts'
import { decodeDescriptor, fileOf } from './descriptor.ts'
import { Symbols } from './link.ts'
import { parseProto } from './parse.ts'
import { printProto } from './print.ts'
import type { ProtoFile } from './types.ts'
import { DESCRIPTOR_PATH, wellKnownFile } from './well-known.ts'

export interface ProtobufSchema {
  readonly file: ProtoFile
  readonly symbols: Symbols
}

/** The text of a `.proto` file has at least a space or a brace. */
export const isDescriptor = (text: string): boolean => /^[A-Za-z0-9+/]+={0,2}$/.test(text.trim())

/** `readImport` returns the text of an imported file. Throws InvalidSchemaError. */
export function loadProtobuf(
  text: string,
  readImport: (path: string) => string | undefined,
): ProtobufSchema {
  const symbols = new Symbols()
  const loaded = new Set<string>()
  const loadImport = (path: string): void => {
    if (loaded.has(path)) return
    if (loaded.add(path).size > IMPORTS_MAX) throw new InvalidSchemaError('it has too many imports')
    const source = readImport(path) ?? wellKnownFile(path)
    if (path === DESCRIPTOR_PATH) addDescriptorTypes(symbols)
    else if (source !== undefined) load(source)
    else throw new InvalidSchemaError(`the import "${path}" needs a reference with that name`)
  }
  const textOf = (descriptorText: string): string => {
    try {
      const descriptor = decodeDescriptor(Buffer.from(descriptorText, 'base64'))
      for (const path of [
        DESCRIPTOR_PATH,
        ...descriptor.dependency,
        ...descriptor.option_dependency,
      ])
        loadImport(path)
      // The file's own extensions may be among its options, so they are declared first.
      symbols.add(fileOf(descriptor, symbols))
      const file = fileOf(descriptor, symbols)
      symbols.add(file)
      return printProto(file)
    } catch (cause) {
      if (cause instanceof InvalidSchemaError) throw cause
      const problem = `it is neither a .proto file nor a descriptor in base64 (${messageOf(cause)})`
      throw new InvalidSchemaError(problem, { cause })
    }
  }
  const load = (source: string): ProtoFile => {
    // Parsing the printed descriptor checks its names, and proves that it can be stored as text.
    const file = parseProto(isDescriptor(source) ? textOf(source) : source)
    for (const { path } of file.imports) loadImport(path)
    symbols.add(file)
    return file
  }
  return { file: load(text), symbols }
}

/** Adds the option messages, which a descriptor needs although the file does not import them. */
export function withOptionTypes({ symbols }: ProtobufSchema): Symbols {
  addDescriptorTypes(symbols)
  return symbols
}

let descriptorTypes: Symbols | undefined

/** `descriptor.proto` is large and imports nothing, so all schemas share one linked copy. */
function addDescriptorTypes({ types }: Symbols): void {
  if (descriptorTypes === undefined) {
    descriptorTypes = new Symbols()
    descriptorTypes.add(parseProto(wellKnownFile(DESCRIPTOR_PATH)!))
  }
  for (const [name, type] of descriptorTypes.types) if (!types.has(name)) types.set(name, type)
}
