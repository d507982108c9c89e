// Copies the topic input to output with NestJS's Kafka transport. Each value arrives as an event,
// and makes a round trip as a request before it is emitted. The argument is the brokers.
// Decorators are called as functions, so that no compiler is needed.
import 'reflect-metadata'
import { Controller, Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { ClientKafka, EventPattern, MessagePattern, Transport } from '@nestjs/microservices'
import { lastValueFrom } from 'rxjs'

const optionsOf = (groupId) => ({
  client: { brokers: process.argv[2].split(',') },
  consumer: { groupId, maxWaitTimeInMs: 100 },
  subscribe: { fromBeginning: true },
})
const client = new ClientKafka(optionsOf('caller'))
client.subscribeToResponseOf('echo')
await client.connect()

async function serve(groupId, pattern, handler) {
  class Handler {
    handle(value) {
      return handler(value)
    }
  }
  const { prototype } = Handler
  pattern(prototype, 'handle', Object.getOwnPropertyDescriptor(prototype, 'handle'))
  Controller()(Handler)
  class Service {}
  Module({ controllers: [Handler] })(Service)
  const options = { transport: Transport.KAFKA, options: optionsOf(groupId) }
  await (await NestFactory.createMicroservice(Service, options)).listen()
}

await serve('echo', MessagePattern('echo'), (value) => value)
await serve('copy', EventPattern('input'), async (value) => {
  const echoed = await lastValueFrom(client.send('echo', value))
  await lastValueFrom(client.emit('output', echoed))
})
