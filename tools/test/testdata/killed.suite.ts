/** Input for run.test.ts. */
describe('killed', () => {
  it('ends its worker', () => void process.kill(process.pid, 'SIGKILL'))
})
