import { startCluster } from 'odradek/testing'

await using cluster = await startCluster({ nodes: 3 })
console.log(cluster.brokers) // ['127.0.0.1:41873', …], for any Kafka client
