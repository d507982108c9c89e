import { createServer } from 'node:http'
import { app, json, string, topic, tumbling } from 'odradek/streams'

const catalog = topic('catalog', { key: string, value: json<{ category: string }>() })
const sales = topic('sales', { key: string, value: json<{ cents: string }>() })

const analytics = app('analytics', (t) => {
  // The catalog applies to sales of any time, so a backlog or a replay gets the newest categories.
  const products = t.table('products', catalog, { time: () => 0 })
  const hourly = t.stream(sales)
    .leftLookup(products, (sale, product) => ({ category: product?.category ?? 'other', cents: Number(sale.cents) }))
    .keyBy('by-category', (sale) => sale.category, string)
    .window(tumbling('1h', { grace: '5m', retention: '400d' }))
    .aggregate('hourly', { init: () => 0, add: (sum, sale) => sum + sale.cents })
  return { hourly }
})
const running = await analytics.start({ brokers: 'localhost:9092', handleSignals: false })

const server = createServer(async (request, response) => {
  const query = new URLSearchParams(request.url?.split('?')[1])
  const [fromMs, toMs] = [Date.parse(query.get('from') ?? '1970'), Date.parse(query.get('to') ?? '9999')]
  if (Number.isNaN(fromMs + toMs)) return response.writeHead(400).end()
  if (!server.listening) response.setHeader('connection', 'close')
  try {
    const rows = await running.allStores.hourly.range(query.get('category') ?? 'other', fromMs, toMs)
    const hours = rows.map(({ key, value }) => ({ hour: new Date(key.startMs), cents: value }))
    response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify(hours))
  } catch (error) {
    console.error(error)
    response.writeHead(503).end()
  }
}).listen(Number(process.env.PORT ?? 8080), '127.0.0.1')

// Queries need the application, so it closes after the last request.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => server.close(() => running.close()))
