/** The gateway service, which exposes records and job queues over HTTP. See README.md for the design. */
import { httpRequest } from '@ottla/base/http'
import type { Client } from '@ottla/client'
import { fieldsIn, Masks } from '@ottla/insight/records'
import { type Caller, HttpError, type Service, type ServiceContext, type ServiceSettings } from '@ottla/service'
import { CallerSchemas, type RegistryAccess } from './caller-schemas.ts'
import { openApiDocument } from './openapi.ts'
import { PerClient } from './per-client.ts'
import { JobRoutes } from './queue/job-routes.ts'
import { ReadRoutes } from './read/read-routes.ts'
import { type Call, invalid, Query, type RouteDefinition } from './route.ts'
import { accessCheck } from './route-access.ts'
import { ACKNOWLEDGE_JOBS, READ_RECORDS, ROUTES, TAKE_JOBS, VALIDATE_WEBHOOK, WRITE_RECORDS } from './routes.ts'
import { REQUEST_ORIGIN } from './write/cloud-events.ts'
import { WriteRoute } from './write/write-route.ts'

type Handler = (call: Call) => Promise<Response>

const NAME = /^[\w.-]{1,249}$/
/** The host name is a placeholder, because `callService` ignores it. */
const BUILT_IN_REGISTRY = 'http://listener/registry'

export const service: Service = ({ routes, settings, metrics }) => {
  const writes = new WriteRoute(metrics)
  const reads = new ReadRoutes(metrics)
  const jobs = new JobRoutes(metrics)
  const handlers = new Map<RouteDefinition, Handler>([
    [WRITE_RECORDS, (call) => writes.write(call)],
    [VALIDATE_WEBHOOK, (call) => writes.validateWebhook(call)],
    [READ_RECORDS, (call) => reads.read(call)],
    [TAKE_JOBS, (call) => jobs.take(call)],
  ])
  for (const [type, route] of ACKNOWLEDGE_JOBS) handlers.set(route, (call) => jobs.acknowledge(call, type))
  routes.get('/openapi.json', (c) => c.json(openApiDocument()))
  addRoutes({ routes, settings }, handlers)
}

function addRoutes(
  { routes, settings }: Pick<ServiceContext, 'routes' | 'settings'>,
  handlers: ReadonlyMap<RouteDefinition, Handler>,
): void {
  const checkAccess = accessCheck(settings)
  const schemasOf = callerSchemas(settings)
  for (const [route, handle] of handlers) {
    routes.on(route.method, patternOf(route.path), async ({ req, env }, next) => {
      if (route === VALIDATE_WEBHOOK && env.headers[REQUEST_ORIGIN] === undefined) return await next()
      const name = req.param('name')!
      if (!NAME.test(name))
        throw invalid(
          `Invalid name ${JSON.stringify(name)}: use at most 249 characters from a-z, A-Z, 0-9, ".", "_" and "-"`,
        )
      checkAccess(route, { name, grant: env.grant })
      const query = new Query(env.url, route.query)
      const client = await env.client()
      const { user, grant, expiresMs, headers, body, signal, retainClient, isHttp10 = false } = env
      return await handle({
        name,
        query,
        headers,
        expiresMs,
        isHttp10,
        body,
        client,
        retainClient,
        user,
        holder: grant?.holder ?? null,
        beginChanges: env.beginChanges,
        signal,
        schemas: schemasOf(client, env),
      })
    })
  }
  for (const [path, same] of Map.groupBy(ROUTES, ({ path }) => path)) {
    const allow = same.map(({ method }) => method)
    routes.all(patternOf(path), ({ req }) => {
      throw new HttpError(405, `${req.path} supports only ${allow.join(' and ')}`, { allow })
    })
  }
}

function patternOf(path: string): string {
  return path.replace('{name}', ':name')
}

function callerSchemas(settings: ServiceSettings): (client: Client, caller: Caller) => CallerSchemas {
  const masks = Masks.of({
    hidden: fieldsIn(settings, 'console.masked.fields'),
    shown: fieldsIn(settings, 'console.shown.fields'),
  })
  const external = externalRegistry(settings)
  const known = new PerClient<CallerSchemas>()
  return (client, { callService: request }) =>
    known.of(client, () => {
      const access = external ?? (request && { urls: [BUILT_IN_REGISTRY], request, isBuiltIn: true })
      return new CallerSchemas(client, { access, masks })
    })
}

/** An external registry is accessed with the configured credentials, which all callers share. */
function externalRegistry(settings: ServiceSettings): RegistryAccess | null {
  const url = settings.text('schema.registry.url') ?? ''
  if (url === '') return null
  const userInfo = settings.text('schema.registry.user.info')
  const token = settings.text('schema.registry.token')
  const authorization =
    token === null ? userInfo && `Basic ${Buffer.from(userInfo).toString('base64')}` : `Bearer ${token}`
  return {
    urls: url.split(',').map((one) => one.trim()),
    isBuiltIn: false,
    request: (sent) => httpRequest({ ...sent, headers: { ...sent.headers, ...(authorization && { authorization }) } }),
  }
}
