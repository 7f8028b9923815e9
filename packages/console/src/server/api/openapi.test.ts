import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker } from '@ottla/broker'
import { Kafka } from '@ottla/client/kafka'
import { TestCluster } from '@ottla/testing'
import { TestConsole } from '../../testing/console-fixture.ts'
import { openApi } from './openapi.ts'
import { ROUTES } from './router.ts'

const DOWNLOAD = 'the-id-of-a-download'

type Schema = Readonly<Record<string, unknown>>
type Schemas = Readonly<Record<string, Schema>>

interface SchemaParts {
  readonly $ref?: string
  readonly anyOf?: readonly Schema[]
  readonly allOf?: readonly Schema[]
  readonly items?: Schema
  readonly type?: string
}

interface Description {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Schema>>>>
  readonly components: { readonly schemas: Schemas }
}

/**
 * Returns a validation error, or null if the value matches the schema. Supports only the keywords that api.ts needs.
 */
function validationError(value: unknown, schema: Schema, schemas: Schemas): string | null {
  const mismatch = (what: string): string => `${JSON.stringify(value)?.slice(0, 200)} is ${what}`
  const { $ref, anyOf, allOf, items, type } = schema as SchemaParts
  if ($ref !== undefined) return validationError(value, schemas[$ref.split('/').at(-1)!]!, schemas)
  if (anyOf !== undefined) {
    const found = anyOf.map((option) => validationError(value, option, schemas))
    return found.includes(null) ? null : found.join('; ')
  }
  if (allOf !== undefined) return validationError(value, merged(allOf, schemas), schemas)
  if ('const' in schema) return schema['const'] === value ? null : mismatch(`not ${schema['const']}`)
  if ('enum' in schema)
    return (schema['enum'] as unknown[]).includes(value) ? null : mismatch(`none of ${schema['enum']}`)
  if (type === 'null') return value === null ? null : mismatch('not null')
  if (type === 'array') {
    if (!Array.isArray(value)) return mismatch('no list')
    return value.map((item) => validationError(item, items!, schemas)).find((found) => found !== null) ?? null
  }
  if (type === 'object') return objectMisfit(value, schema, schemas)
  const actual: string = typeof value
  return actual === type ? null : mismatch(`no ${type}`)
}

function objectMisfit(value: unknown, schema: Schema, schemas: Schemas): string | null {
  if (typeof value !== 'object' || value === null) return `${value} is not an object`
  const {
    required = [],
    properties = {},
    additionalProperties,
  } = schema as {
    required?: readonly string[]
    properties?: Schemas
    additionalProperties?: Schema
  }
  const missing = required.filter((name) => !(name in value))
  if (missing.length > 0) return `${missing} is missing`
  for (const [name, one] of Object.entries(value)) {
    const wanted = properties[name] ?? additionalProperties
    if (wanted === undefined) return `${name} is not in the schema`
    const found = validationError(one, wanted, schemas)
    if (found !== null) return `${name}: ${found}`
  }
  return null
}

function merged(parts: readonly Schema[], schemas: Schemas): Schema {
  const whole = parts.map((part): Schema => {
    const named = '$ref' in part ? schemas[String(part['$ref']).split('/').at(-1)!]! : part
    return 'allOf' in named ? merged(named['allOf'] as Schema[], schemas) : named
  })
  return {
    type: 'object',
    required: whole.flatMap(({ required }) => required as string[]),
    properties: Object.assign({}, ...whole.map(({ properties }) => properties)),
  }
}

test('the OpenAPI document contains every route and every referenced type', () => {
  const text = JSON.stringify(openApi(ROUTES))
  const { paths, components } = JSON.parse(text) as Description
  for (const { method, path } of ROUTES) assert.ok(paths[path]?.[method.toLowerCase()], `${method} ${path}`)
  const statusesOf = (one: Schema | undefined): string[] => Object.keys(one!['responses'] as object)
  assert.deepEqual(statusesOf(paths['/openapi.json']!['get']), ['200', 'default'])
  assert.deepEqual(statusesOf(paths['/topics/{name}']!['delete']), ['204', 'default'])
  const parametersOf = (path: string) => (paths[path]!['get']!['parameters'] as Schema[]).map((one) => one['name'])
  assert.deepEqual(['/clients', '/subjects/{name}/sample'].map(parametersOf), [
    ['topic'],
    ['name', 'version', 'message'],
  ])
  for (const [, name] of text.matchAll(/#\/components\/schemas\/(\w+)/g))
    assert.ok(name! in components.schemas, `${name}`)
})

test('the responses match the schemas of the OpenAPI document', async () => {
  await using broker = await Broker.start({
    storage: 'memory',
    port: 0,
    settings: {
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'super.users': 'User:ANONYMOUS',
    },
  })
  await using cluster = await TestCluster.start()
  await using kafka = new Kafka({ brokers: cluster.bootstrap })
  const registry = await kafka.registry()
  await registry.avro('string', { subject: () => 'orders' }).encode('', { topic: 'orders', part: 'value', headers: [] })
  await using console = new TestConsole(broker.bootstrap, {
    settings: { 'schema.registry.url': cluster.registryUrl, 'shared.changes': 'schemas' },
  })
  await console.get('/topics', { body: { name: 'orders' } })
  const headers = [{ name: 'trace', value: { base64: 'AP8=' } }]
  await console.get('/topics/orders/records', { body: { key: { text: 'a' }, value: { text: '{}' }, headers } })
  await console.get('/groups/billing/offsets', { body: { topic: 'orders', to: { at: 'start' } } })
  await console.get(`/topics/orders/records/download?id=${DOWNLOAD}`)
  const { paths, components } = await console.get<Description>('/openapi.json')
  const examples: Readonly<Record<string, string>> = {
    '{name}': 'orders',
    '{id}': '1',
    '{version}': '1',
    '{partition}': '0',
    '{offset}': '0',
  }
  const checked: string[] = []
  for (const { method, path, gives } of ROUTES) {
    if (method !== 'GET' || gives === undefined) continue
    // A queue has the same name as its topic.
    const named = path.startsWith('/groups/') && !path.endsWith('/jobs') ? path.replace('{name}', 'billing') : path
    const own = path.includes('/downloads/') ? named.replace('{id}', DOWNLOAD) : named
    const place = own.replace(/\{\w+\}/g, (part) => examples[part] ?? part)
    const { status, text } = await console.request(`/api/v1${place}?name=orders&name=billing&before=0&total=2`)
    assert.equal(status, 200, `${place}: ${text}`)
    const { content } = (
      paths[path]!['get']!['responses'] as Record<string, { content: Record<string, { schema: Schema }> }>
    )['200']!
    const [{ schema }] = Object.values(content) as [{ schema: Schema }]
    for (const line of text.trimEnd().split('\n')) {
      assert.equal(validationError(JSON.parse(line), schema, components.schemas), null, `${place}: ${line}`)
    }
    checked.push(path)
  }
  assert.ok(checked.length > 12)
})
