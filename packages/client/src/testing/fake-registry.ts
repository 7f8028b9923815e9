/**
 * An in-memory schema registry for tests, with Confluent's responses. It does not check compatibility; the test
 * specifies what is rejected.
 */
import { createHash } from 'node:crypto'
import type { HttpClient } from '@ottla/base/http'
import { uuidText } from '@ottla/schemas'
import type { SchemaReference } from '../registry/registered-schema.ts'

export interface FakeSchema {
  readonly schema: string
  readonly schemaType?: string
  readonly references?: readonly SchemaReference[]
}

interface StoredSchema extends FakeSchema {
  readonly id: number
  readonly guid: string
}

export interface FakeReply {
  readonly status: number
  readonly body: object
}

const UNKNOWN = {
  subject: { status: 404, body: { error_code: 40401, message: 'Subject not found.' } },
  version: { status: 404, body: { error_code: 40402, message: 'Version not found.' } },
  schema: { status: 404, body: { error_code: 40403, message: 'Schema not found' } },
}

export class FakeRegistry {
  /** All received requests, in the form `GET /schemas/ids/1`. */
  readonly requests: string[] = []
  /** A hook that may return a replacement response, or throw to simulate an unavailable registry. */
  intercept: (requestLine: string) => FakeReply | null | Promise<FakeReply | null> = () => null
  readonly #schemas: StoredSchema[] = []
  readonly #subjects = new Map<string, StoredSchema[]>()

  /** Registers a schema and returns its id. The same schema has the same id in all subjects. */
  register(subject: string, { schema, schemaType, references }: FakeSchema): number {
    const text = JSON.stringify([schemaType, schema, references])
    const guid = uuidText(createHash('md5').update(text).digest())
    let stored = this.#schemas.find((one) => one.guid === guid)
    if (stored === undefined) {
      const type = schemaType === undefined || schemaType === 'AVRO' ? {} : { schemaType }
      stored = { schema, ...type, ...(references ? { references } : {}), id: this.#schemas.length + 1, guid }
      this.#schemas.push(stored)
    }
    const versions = this.#subjects.get(subject) ?? []
    if (!versions.includes(stored)) this.#subjects.set(subject, [...versions, stored])
    return stored.id
  }

  readonly request: HttpClient = async ({ url, body }) => {
    const { status, body: responseBody } = await this.respond(body === undefined ? 'GET' : 'POST', url.pathname, body)
    return { status, body: JSON.stringify(responseBody) }
  }

  /** Returns the response to a request. `path` must not include the query string. */
  async respond(method: string, path: string, body?: string): Promise<FakeReply> {
    const requestLine = `${method} ${path}`
    this.requests.push(requestLine)
    return (await this.intercept(requestLine)) ?? this.#route(path, body ? (JSON.parse(body) as FakeSchema) : null)
  }

  #route(path: string, given: FakeSchema | null): FakeReply {
    const [, first, second = '', third, version] = path.split('/').map(decodeURIComponent)
    if (first === 'schemas') {
      const schema = this.#schemas.find(({ id, guid }) => (second === 'ids' ? id === Number(third) : guid === third))
      return schema === undefined ? UNKNOWN.schema : { status: 200, body: schema }
    }
    if (given !== null && third === 'versions') {
      const id = this.register(second, given)
      return { status: 200, body: this.#schemas[id - 1]! }
    }
    const versions = this.#subjects.get(second)
    if (versions === undefined) return UNKNOWN.subject
    const index =
      given !== null
        ? versions.findIndex(({ schema }) => schema === given.schema)
        : version === 'latest'
          ? versions.length - 1
          : Number(version) - 1
    const found = versions[index]
    if (found === undefined) return given === null ? UNKNOWN.version : UNKNOWN.schema
    return { status: 200, body: { ...found, subject: second, version: index + 1 } }
  }
}
