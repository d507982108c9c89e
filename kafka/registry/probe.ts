/** The counters of a node's schema registry. */
export class RegistryProbe {
  /** The responses of the REST API, by HTTP status. */
  readonly responses = new Map<number, number>()
  /** The produced batches that validation rejected with INVALID_RECORD. */
  rejectedBatches = 0
  /** Whether the last attempt to bring the copy up to date succeeded. */
  isCurrent = false

  countResponse(status: number): void {
    this.responses.set(status, (this.responses.get(status) ?? 0) + 1)
  }
}
