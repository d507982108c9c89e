import { json, queue } from 'odradek/queue'

const mails = queue('mails', json<{ to: string }>(), { brokers: 'localhost:9092' })
await mails.add({ to: 'ann@example.com' }, { delay: '3s' })
await mails.work({ concurrency: 20, attempts: 5 }, async (mail) => console.log(`mailing ${mail.to}`))
