/** Writes docs/reference/http-api.md from the route tables of the broker's HTTP endpoint and of the services. */
import { ADMIN_ROUTES } from '@ottla/broker/testing/reference.ts'
import { API, BODY_BYTES_MAX, ROUTES } from '@ottla/console/testing/reference.ts'
import { ROUTES as GATEWAY_ROUTES, RECORD_VALUES_MAX } from '@ottla/gateway/testing/reference.ts'
import { ERROR_CODES, ROUTES as REGISTRY_ROUTES } from '@ottla/registry/testing/reference.ts'
import { JSON_DEPTH_MAX, JSON_VALUES_MAX } from '@ottla/service'
import { code, page, plain, table } from './markdown.ts'

function size(bytes: number | undefined): string {
  if (bytes === undefined) return ''
  return bytes < 2 ** 20 ? `${bytes / 2 ** 10} KiB` : `${bytes / 2 ** 20} MiB`
}

export function httpPage(): string {
  const rows = ROUTES.map(({ method, path, summary, takes, gives, bodyBytesMax = BODY_BYTES_MAX }) => {
    const types = [takes, gives].map((type) => (type ? code(type) : ''))
    return [code(`${method} ${API}${path}`), plain(summary), ...types, takes ? size(bodyBytesMax) : '']
  })
  const queries = ROUTES.flatMap(({ method, path, query }) => {
    if (query === undefined) return []
    const parameters = Object.entries(query).map(([name, description]) => [code(name), plain(description)])
    return [`### ${method} ${API}${path}`, table(['parameter', 'description'], parameters)]
  })
  return page('HTTP API', [
    '## Health and metrics',
    `A broker serves these routes on the address of \`--http\`, and \`ottla serve\` on that of \`--listen\`. They need no authentication.
[Metrics](metrics.md) lists what \`/metrics\` returns.`,
    table(
      ['route', 'description'],
      ADMIN_ROUTES.map(({ path, summary }) => [code(`GET ${path}`), plain(summary)]),
    ),
    '## Request bodies',
    `Each route of a service has its own body limit, which applies before and after gzip decompression. A route without one ignores its body.
JSON may be nested ${JSON_DEPTH_MAX} levels deep. A body may have ${JSON_VALUES_MAX} values, including member names, and a record of the gateway ${RECORD_VALUES_MAX}.
A request beyond a limit gets the status 413, or 422 from the registry.`,
    '## Gateway',
    '[Records and jobs over HTTP](../develop/http.md) explains these routes, and `/openapi.json` has the schemas of their bodies.',
    ...GATEWAY_ROUTES.flatMap(({ method, path, summary, query, request }) => {
      const parameters = Object.entries(query).map(([name, { description }]) => [code(name), plain(description)])
      const tables = parameters.length === 0 ? [] : [table(['parameter', 'description'], parameters)]
      return [
        `### ${method} ${path}`,
        plain(summary) + (request ? ` Body limit: ${size(request.bytesMax)}.` : ''),
        ...tables,
      ]
    }),
    '## Console API',
    `The API is served wherever [the console](../operate/console.md) is, with the same authentication. Requests and responses are JSON, and
\`${API}/openapi.json\` has the schemas of the types below. A route without a response type returns 204 if it changes something. An error is an \`ApiError\`.
With \`console.read.only=true\`, routes that change something return 403. In paths and types, "figures" means statistics, and "behind" means lagging.
The code \`brokers-silent\` means that brokers are unresponsive, and \`registry-away\` that the schema registry is unavailable.`,
    table(['route', 'description', 'request', 'response', 'body limit'], rows),
    '## Query parameters',
    ...queries,
    ...registrySection(),
  ])
}

function registrySection(): string[] {
  const rows = REGISTRY_ROUTES.map(({ method, path, query = [], about, bodyBytesMax }) => {
    const shown = path.replace(/\/:(\w+)(\?)?/g, (_, name, isOptional) => (isOptional ? `[/{${name}}]` : `/{${name}}`))
    return [code(`${method} ${shown}`), about, query.map(code).join(', '), size(bodyBytesMax)]
  })
  const errors = Object.entries(ERROR_CODES).map(([name, number]) => [
    `${number}`,
    name.toLowerCase().replaceAll('_', ' '),
  ])
  return [
    '## Schema registry',
    `[The schema registry](../operate/schema-registry.md) serves Confluent's API below \`/registry\`, and at the root of its port when it runs
standalone. The routes of subjects, schemas, compatibility, configs and modes also exist below \`/contexts/{context}\`.`,
    table(['route', 'description', 'query parameters', 'body limit'], rows),
    'An error has the fields `error_code` and `message`. The first three digits of the code are the HTTP status.',
    table(['code', 'meaning'], errors),
  ]
}
