/** A local schema registry for third-party serializers: the fake from the client's tests, served over HTTP. */
import { type HttpAnswer, type HttpRequest, HttpServer } from '@ottla/base/http'
import type { FakeRegistry, FakeSchema } from '@ottla/client/testing/fake-registry.ts'
import { parseDefinition } from '@ottla/schemas/definition'

const BODY_BYTES_MAX = 100_000

export async function serveRegistry(registry: FakeRegistry): Promise<HttpServer> {
  return await HttpServer.listen({ host: '127.0.0.1', port: 0, answer: (request) => answerOf(registry, request) })
}

async function answerOf(registry: FakeRegistry, request: HttpRequest): Promise<HttpAnswer> {
  const url = new URL(request.url, 'http://registry')
  const body = request.method === 'POST' ? String(await request.body(BODY_BYTES_MAX)) : undefined
  const { status, body: answer } = await registry.answer(request.method, url.pathname, body && asText(body))
  const isDescriptor = url.searchParams.get('format') === 'serialized' && 'schema' in answer
  const told = isDescriptor
    ? { ...answer, schema: parseDefinition('PROTOBUF', String(answer.schema)).format('serialized') }
    : answer
  return { status, contentType: 'application/json', body: JSON.stringify(told) }
}

/** Converts a descriptor to the text that the registry stores. */
function asText(body: string): string {
  const given = JSON.parse(body) as FakeSchema
  const isDescriptor = given.schemaType === 'PROTOBUF' && !given.schema.includes('syntax')
  return isDescriptor ? JSON.stringify({ ...given, schema: parseDefinition('PROTOBUF', given.schema).text }) : body
}
