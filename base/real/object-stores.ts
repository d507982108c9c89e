/** Opens the real object store at a location. */
import type { ObjectStore, StoreLocation } from '../object-store.ts'
import { DirectoryStore } from './directory-store.ts'
import { S3Store } from './s3-store.ts'

export function openObjectStore(location: StoreLocation): ObjectStore {
  return location.kind === 's3'
    ? new S3Store(location, process.env)
    : new DirectoryStore(location.root)
}
