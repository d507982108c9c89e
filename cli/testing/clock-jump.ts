/** Load this file with `--import`. SIGUSR2 then moves the wall clock half an hour ahead. */
const { now } = Date

process.once('SIGUSR2', () => {
  Date.now = () => now() + 1_800_000
})

export {}
