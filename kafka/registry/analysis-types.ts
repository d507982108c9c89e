/** The jobs of `analysis.ts`. A node uses these types without loading the parsers. */
import type { SchemaSource } from '../../libraries/schemas/schema.ts'
import type { Level } from './records.ts'

export interface Comparison {
  readonly type: 'compare'
  readonly level: Level
  readonly isLenient: boolean
  readonly earlier: readonly { readonly version: number; readonly source: SchemaSource }[]
}

export type Analysis = { readonly source: SchemaSource } & (
  | { readonly type: 'identify' }
  | { readonly type: 'serialize' }
  | { readonly type: 'match'; readonly earlier: Comparison['earlier'] }
  | Comparison
)

export interface Results {
  /** The canonical and the normalized text, and whether the schema was a Protobuf descriptor. */
  readonly identify: { text: string; normalText: string; isBinary: boolean }
  /** The result of `ParsedSchema.serialize`. */
  readonly serialize: { text: string }
  /** The first of the versions that is the same schema after normalization. */
  readonly match: { version: number | undefined }
  /** Why the schema is incompatible. */
  readonly compare: { messages: string[] }
}

export type AnalysisResult = Results[keyof Results] | { readonly invalid: string }

export type Analyzer = (job: Analysis) => Promise<AnalysisResult>
