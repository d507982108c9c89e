/** The rules for a full disk and for a lack of file descriptors. */

import type { Symptom } from '../findings/finding.ts'
import { isFull, type Shortages } from '../samples/shortages.ts'

export function* descriptorSymptoms(
  node: number,
  { isOutOfFiles, hasRejectedClients }: Shortages,
  topClient: () => string,
): Generator<Symptom> {
  if (!isOutOfFiles && !hasRejectedClients) return
  yield {
    kind: 'file-descriptors-exhausted',
    resource: { node },
    graceMs: 0,
    explain: () => ({
      evidence: isOutOfFiles
        ? 'Opening a file failed with EMFILE; new connections and segments fail too.'
        : 'New connections are rejected because clients hold all descriptors that the logs ' +
          `do not need. The client with the most is ${topClient() || 'gone'}.`,
      action: 'Close surplus client connections, or raise the open file limit (LimitNOFILE).',
    }),
  }
}

export function* diskSymptoms(shortages: Shortages, paths: readonly string[]): Generator<Symptom> {
  const full = [...shortages.spaces].filter(([, space]) => isFull(space))
  for (const [directory, { freeBytes, sizeBytes }] of full) {
    yield diskFull(directory, `Only ${freeBytes} of ${sizeBytes} bytes are free.`)
  }
  if (full.length > 0 || !shortages.hasRejectedWrites) return
  const evidence =
    'Writes were rejected for lack of space, although the disk reports free space; check ' +
    'quotas and inodes.'
  yield diskFull(paths.join(','), evidence)
}

function diskFull(path: string, evidence: string): Symptom {
  const action = 'Enlarge the disk, shorten retention or delete topics.'
  return {
    kind: 'disk-full',
    resource: { path },
    graceMs: 0,
    explain: () => ({ evidence, action }),
  }
}
