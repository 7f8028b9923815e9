/** Generates the OpenAPI description of the API from its routes and the schemas of its types. */
import { VERSION } from '@ottla/base'
import type { Route } from './route.ts'
import schemas from './schemas.json' with { type: 'json' }

type Json = Readonly<Record<string, unknown>>

export function openApi(routes: readonly Route[]): Json {
  const paths = Map.groupBy(routes, ({ path }) => path)
  return {
    openapi: '3.1.0',
    info: {
      title: 'Ottla',
      version: VERSION,
      description: 'The HTTP API of the web console. Requests run with the permissions of the authenticated user.',
    },
    // The URL is relative to this document, so that it is also correct behind a proxy.
    servers: [{ url: './' }],
    paths: Object.fromEntries([...paths].map(([path, some]) => [path, Object.fromEntries(some.map(operation))])),
    components: {
      schemas,
      securitySchemes: { login: { type: 'http', scheme: 'basic' }, token: { type: 'http', scheme: 'bearer' } },
    },
    security: [{}, { login: [] }, { token: [] }],
  }
}

function operation(route: Route): [string, Json] {
  const { method, path, summary, takes, gives, query = {} } = route
  const inPath = [...path.matchAll(/\{(\w+)\}/g)].map(([, name]) => {
    return { name, in: 'path', required: true, schema: { type: 'string' } }
  })
  const inQuery = Object.entries(query).map(([name, description]) => {
    return { name, in: 'query', description, schema: { type: 'string' } }
  })
  const isStream = gives === 'RecordLine'
  const isEmpty = gives === undefined && method !== 'GET'
  const responseBody = gives === undefined ? {} : content(gives, isStream ? 'application/x-ndjson' : 'application/json')
  return [
    method.toLowerCase(),
    {
      summary,
      parameters: [...inPath, ...inQuery],
      ...(takes === undefined ? {} : { requestBody: { required: true, ...content(takes) } }),
      responses: {
        [isEmpty ? '204' : '200']: { description: isEmpty ? 'Done' : 'Success', ...responseBody },
        default: { description: 'The request was rejected or failed', ...content('ApiError') },
      },
    },
  ]
}

/** Builds an OpenAPI content object. `type` is a type name from api.ts, with the suffix `[]` for an array. */
function content(type: string, mediaType = 'application/json'): Json {
  const reference = { $ref: `#/components/schemas/${type.replace('[]', '')}` }
  const schema = type.endsWith('[]') ? { type: 'array', items: reference } : reference
  return { content: { [mediaType]: { schema } } }
}
