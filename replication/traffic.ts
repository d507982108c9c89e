/** Counts the records that clients write to a replica and read from it. */
import {
  attributesAt,
  CODEC_MASK,
  isControlAt,
  RECORDS_AT,
  recordCountAt,
} from '../base/wire/batch/batch-layout.ts'

export class Traffic {
  recordsIn = 0
  /** The part of `recordsIn` that consumers never see, such as transaction markers. */
  controlRecordsIn = 0
  bytesIn = 0
  recordsOut = 0
  bytesOut = 0
  /** Batch counts, indexed by the codec ID in the batch attributes. */
  readonly batchesIn: number[] = [0, 0, 0, 0, 0]
  /** Rejected records by error code. DUPLICATE_SEQUENCE_NUMBER counts harmless duplicates. */
  rejections: Map<number, number> | undefined = undefined

  countAppend(source: Buffer, start: number, recordCount: number, sizeBytes: number): void {
    this.batchesIn[attributesAt(source, start) & CODEC_MASK]!++
    this.recordsIn += recordCount
    if (isControlAt(source, start)) this.controlRecordsIn += recordCount
    this.bytesIn += sizeBytes
  }

  /**
   * Counts the records of a rejected batch. The count comes from the batch header; if that is
   * implausible, the batch counts as one record.
   */
  countRejection(error: number, source: Buffer, start: number, end: number): void {
    const said = end - start >= RECORDS_AT ? recordCountAt(source, start) : 1
    const count = said > 0 && said <= end - start ? said : 1
    this.rejections ??= new Map()
    this.rejections.set(error, (this.rejections.get(error) ?? 0) + count)
  }
}
