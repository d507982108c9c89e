import { json, queue } from 'odradek/queue'

const mails = queue('mails', json<{ to: string }>(), { brokers: 'localhost:9092' })
await mails.add({ to: 'user@example.com' })
const worker = await mails.work(
  { concurrency: 20, attempts: 5, backoff: '1s', deadLetter: 'dlq.mails' },
  async (mail, { attempt, signal }) => console.log(mail.to, attempt),
)
