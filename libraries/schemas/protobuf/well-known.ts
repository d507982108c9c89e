/** The files that a schema may import without a reference. */
import { GOOGLE_FILES } from './generated/google.ts'

export const DESCRIPTOR_PATH = 'google/protobuf/descriptor.proto'

const META_OPTIONS = {
  File: 'file',
  Message: 'message',
  Field: 'field',
  Enum: 'enum',
  EnumValue: 'enum_value',
}

/** The names and numbers that Confluent's serializers use. */
const CONFLUENT_FILES: Readonly<Record<string, string>> = {
  'confluent/meta.proto': `package confluent; import "${DESCRIPTOR_PATH}";
    message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3;
      repeated Rule rules = 4; }
    message Rule { string name = 1; string doc = 2; string expr = 3; string sql = 4; }
    ${Object.entries(META_OPTIONS)
      .map(([of, name]) => `extend google.protobuf.${of}Options { Meta ${name}_meta = 1088; }`)
      .join(' ')}`,
  'confluent/type/decimal.proto': `package confluent.type;
    message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }`,
  'confluent/type/variant.proto': `package confluent.type;
    message Variant { bytes metadata = 1; bytes value = 2; }`,
}

export function wellKnownFile(path: string): string | undefined {
  if (Object.hasOwn(GOOGLE_FILES, path)) return GOOGLE_FILES[path]
  const name = path.replace('confluent/types/', 'confluent/type/')
  return Object.hasOwn(CONFLUENT_FILES, name)
    ? `syntax = "proto3"; ${CONFLUENT_FILES[name]}`
    : undefined
}
