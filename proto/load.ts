/**
 * Loads the .proto files on first use, so that a single-node cluster never pays the cost. This is
 * the only module that imports proto-loader.
 */
import { createRequire } from 'node:module'
import { fileURLToPath } from 'node:url'
import type * as protoLoader from '@grpc/proto-loader'

/** This folder, as seen from the source or from the bundle `dist/node/program.cjs`. */
const FOLDER = new URL(import.meta.url.endsWith('.ts') ? './' : '../../proto/', import.meta.url)

const PROTO_FILES: readonly string[] = [
  'hello.proto',
  'raft.proto',
  'replication.proto',
  'cluster.proto',
]

const OPTIONS: protoLoader.Options = {
  longs: Number,
  enums: String,
  defaults: true,
  includeDirs: [fileURLToPath(FOLDER)],
}

let loaded: protoLoader.PackageDefinition | undefined

/** Returns all services and messages by their full names. The first call takes about 40 ms. */
export function definitions(): protoLoader.PackageDefinition {
  loaded ??= loader().loadSync([...PROTO_FILES], OPTIONS)
  return loaded
}

/** ES modules have no `require`. The CommonJS bundle does, and has the package bundled into it. */
function loader(): typeof protoLoader {
  return typeof require === 'undefined'
    ? createRequire(import.meta.url)('@grpc/proto-loader')
    : require('@grpc/proto-loader')
}
