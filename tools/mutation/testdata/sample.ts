/** Code with mutants of every outcome. */
export function clamp(value: number): number {
  if (Number.isNaN(value)) return 0
  if (value > 9) return 9
  return value
}

export function isDigit(value: number): boolean {
  return Number.isInteger(value) && value >= 0 && (value < 9 || value === 9)
}

export function countDown(from: number): void {
  for (let left = from; ; left--) if (left === 0) return
}

export function wait(isReady: boolean): Promise<void> {
  if (isReady) return Promise.resolve()
  return new Promise(() => {})
}
