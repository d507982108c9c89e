export type {
  CodecOptions,
  ProtobufOptions,
  RegistryError,
  RegistryOptions,
  SchemaRegistry,
  avro,
  jsonSchema,
  protobuf,
  schemaRegistry,
} from 'odradek/schemas'
