/** Labelled form fields, each bound to a signal. */
import { type Signal, useSignal } from '@preact/signals'
import { useId, useLayoutEffect, useRef } from 'preact/hooks'
import { dateTime, parseDateTime, visible } from '../format.ts'
import { route } from '../location.ts'
import { isUtc } from '../preferences.ts'

interface FieldProps {
  readonly label: string
  readonly value: Signal<string>
  /** A number is text too, because a number input rejects `1,000`. See `parseNumber`. */
  readonly type?: 'text' | 'password' | 'lines'
  readonly hint?: string | undefined
  readonly rows?: number
  readonly placeholder?: string
  readonly isRequired?: boolean
  readonly isDisabled?: boolean
  readonly autocomplete?: string
}

export function Field({ label, value, type = 'text', hint, ...rest }: FieldProps) {
  const id = useId()
  const shared = {
    id,
    value: value.value,
    placeholder: rest.placeholder,
    required: rest.isRequired,
    disabled: rest.isDisabled,
    autocomplete: rest.autocomplete ?? 'off',
    spellcheck: false,
    'aria-describedby': hint === undefined ? undefined : `${id}-hint`,
    onInput: (event: { currentTarget: { value: string } }) => {
      value.value = event.currentTarget.value
    },
  }
  return (
    <div class="field">
      <label for={id}>{label}</label>
      {type === 'lines' ? (
        <textarea {...shared} rows={rest.rows ?? 3} />
      ) : (
        <input {...shared} type={type as 'text'} />
      )}
      {hint !== undefined && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  )
}

/** The text of a field that starts again from the URL whenever that changes. */
export function useQueryField(name: string, fallback = ''): Signal<string> {
  const { query } = route.value
  const text = useSignal(query[name] ?? fallback)
  useLayoutEffect(() => {
    text.value = query[name] ?? fallback
  }, [JSON.stringify(query)])
  return text
}

export type Options<T extends string> = readonly (T | readonly [value: T, label: string])[]

interface SelectProps<T extends string> {
  readonly label: string
  readonly value: T
  readonly options: Options<T>
  readonly onChange: (value: T) => void
}

export function Select<T extends string>({ label, value, options, onChange }: SelectProps<T>) {
  const id = useId()
  const pairs = options.map((one) => (typeof one === 'string' ? ([one, one] as const) : one))
  return (
    <div class="field">
      <label for={id}>{label}</label>
      <select id={id} value={value} onChange={(event) => onChange(event.currentTarget.value as T)}>
        {pairs.map(([option, text]) => (
          <option key={option} value={option}>
            {visible(text)}
          </option>
        ))}
      </select>
    </div>
  )
}

export function Choice<T extends string>(props: {
  label: string
  value: Signal<T>
  options: Options<NoInfer<T>>
}) {
  const { label, value, options } = props
  const choose = (chosen: T) => {
    value.value = chosen
  }
  return <Select label={label} value={value.value} options={options} onChange={choose} />
}

interface TimeFieldProps {
  readonly label: string
  readonly ms: number | undefined
  readonly onChange: (ms: number | undefined) => void
}

/** A date and time in the zone that the user has chosen. */
export function TimeField({ label, ms, onChange }: TimeFieldProps) {
  const text = Number.isFinite(ms) ? dateTime(ms!, isUtc()).slice(0, 19).replace(' ', 'T') : ''
  const input = useRef<HTMLInputElement>(null)
  useLayoutEffect(() => {
    // Setting an equal time would discard what the user is still typing.
    const field = input.current!
    if (parseDateTime(field.value, true) !== parseDateTime(text, true)) field.value = text
  }, [text])
  return (
    <label class="field">
      <span>
        {label} ({isUtc() ? 'UTC' : 'local'})
      </span>
      <input
        ref={input}
        type="datetime-local"
        step={1}
        onChange={(event) => onChange(parseDateTime(event.currentTarget.value, isUtc()))}
      />
    </label>
  )
}
