/**
 * A NestJS application for tests: a controller with handlers for events and requests, and a client that calls them.
 * Node cannot run TypeScript decorators, so the decorators are called as plain functions.
 */
import 'reflect-metadata'
import { Controller, type DynamicModule, type INestMicroservice, Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import {
  type ClientKafkaProxy,
  ClientsModule,
  Ctx,
  EventPattern,
  type KafkaContext,
  MessagePattern,
  type MicroserviceOptions,
  Payload,
  Transport,
} from '@nestjs/microservices'
import { OttlaClient, OttlaServer, type OttlaTransportOptions } from '../index.ts'

export type Library = 'ottla' | 'kafkajs'
export type Handler = (data: never, context: KafkaContext) => unknown

export interface Handlers {
  /** The event handlers, by topic. */
  readonly events?: Readonly<Record<string, Handler>>
  readonly requests?: Readonly<Record<string, Handler>>
}

export interface Listening extends AsyncDisposable {
  readonly service: INestMicroservice
}

/** Starts a microservice that handles these patterns. */
export async function listening(
  library: Library,
  options: OttlaTransportOptions,
  { events = {}, requests = {} }: Handlers,
): Promise<Listening> {
  class Handling {}
  const decorated = [
    ...Object.entries(events).map(([topic, handler]) => ({ topic, handler, decorate: EventPattern(topic) })),
    ...Object.entries(requests).map(([topic, handler]) => ({ topic, handler, decorate: MessagePattern(topic) })),
  ]
  for (const { topic, handler, decorate } of decorated) {
    Object.defineProperty(Handling.prototype, topic, { value: handler, writable: true, configurable: true })
    Payload()(Handling.prototype, topic, 0)
    Ctx()(Handling.prototype, topic, 1)
    decorate(Handling.prototype, topic, Object.getOwnPropertyDescriptor(Handling.prototype, topic)!)
  }
  Controller()(Handling)
  class Root {}
  Module({ controllers: [Handling] })(Root)
  const service = await NestFactory.createMicroservice<MicroserviceOptions>(Root, {
    logger: false,
    ...(library === 'ottla' ? { strategy: new OttlaServer(options) } : { transport: Transport.KAFKA, options }),
  })
  await service.listen()
  return { service, [Symbol.asyncDispose]: async () => await service.close() }
}

export interface Calling extends AsyncDisposable {
  readonly client: ClientKafkaProxy
}

/** Connects a client that subscribes to the replies for these patterns. */
export async function calling(
  library: Library,
  options: OttlaTransportOptions,
  patterns: readonly string[],
): Promise<Calling> {
  class Root {}
  const clients: DynamicModule = ClientsModule.register([
    library === 'ottla'
      ? { name: 'CLIENT', customClass: OttlaClient, options }
      : { name: 'CLIENT', transport: Transport.KAFKA, options },
  ])
  Module({ imports: [clients] })(Root)
  const application = await NestFactory.createApplicationContext(Root, { logger: false })
  const client = application.get<ClientKafkaProxy>('CLIENT', { strict: false })
  for (const pattern of patterns) client.subscribeToResponseOf(pattern)
  await client.connect()
  return { client, [Symbol.asyncDispose]: async () => await application.close() }
}
