/**
 * Tries the routes of a service with the users of a table of permissions. The broker and the services run in this
 * thread.
 */
import assert from 'node:assert/strict'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { systemTimers } from '@ottla/base/time'
import { Broker } from '@ottla/broker'
import { openClient } from '@ottla/client'
import { createAcls } from '@ottla/client/admin'
import { type RegistryPorts, serveRegistry } from '@ottla/registry'
import { runCheck } from '@ottla/registry/checks'
import type { Service } from '@ottla/service'
import { type RuntimePorts, ServiceRuntime } from '@ottla/service/runtime'
import type { PermissionRow, PermissionTable } from './permission-table.ts'

export interface RouteRequest {
  /** The method and the URL. */
  readonly line: string
  readonly body?: unknown
  /** What a filtered response contains only for an allowed user. */
  readonly shows?: RegExp
  /** How the route reports a denial, if not by the status 403. */
  readonly denial?: RegExp
}

const ADMIN = { mechanism: 'PLAIN', username: 'admin', password: 'admin' } as const

const inline = (async (check: Parameters<typeof runCheck>[0]) => runCheck(check)) as RegistryPorts['runCheck']
export const inlineRegistry: Service = (context) => serveRegistry(context, { runCheck: inline, timers: systemTimers })

export async function securedService(
  table: PermissionTable,
  { name, service, brokerSettings }: { name: string; service: Service; brokerSettings?: Record<string, string> },
) {
  await using stack = new AsyncDisposableStack()
  const settings = { ...table.brokerSettings, ...brokerSettings }
  const { bootstrap } = stack.use(await Broker.start({ storage: 'memory', port: 0, settings }))
  const admin = stack.use(await openClient({ bootstrap, sasl: ADMIN }))
  await createAcls(admin, table.acls)

  const cluster = { bootstrap, mechanisms: ['PLAIN'], tls: null, shortcuts: [] } as const
  const config = {
    settings: {},
    access: { bodies: 'any' },
    cluster,
    listeners: {},
    own: { cluster, sasl: ADMIN },
  } as const
  const ports = { logger: new MemoryLogger(), traffic: async () => null }
  const registry = stack.use(await ServiceRuntime.open(inlineRegistry, { ...config, name: 'registry' }, ports))
  const call: RuntimePorts['call'] = (request, gone) =>
    registry.handle({ ...request, url: request.url.replace('/registry', '') }, gone)
  const runtime = stack.use(await ServiceRuntime.open(service, { ...config, name }, { ...ports, call }))

  /** Sends a request as the super user, and returns the last JSON line of its successful response. */
  const ok = async (line: string, body?: unknown): Promise<ReturnType<typeof JSON.parse>> => {
    const { status, text } = await send(runtime, { line, body, user: 'admin' })
    assert.ok(status < 300, `${line}: ${text}`)
    return JSON.parse(text.trimEnd().split('\n').at(-1) || 'null')
  }
  /** `prepare` runs before each request, and returns it. */
  const assertPermissions = async (prepare: (row: PermissionRow) => Promise<RouteRequest>): Promise<void> => {
    const mismatches: string[] = []
    for (const row of table.rows) {
      for (const { title, user, isAllowed } of row.trials) {
        const request = await prepare(row)
        const { status, text } = await send(runtime, { ...request, user })
        const isHidden = status < 300 && row.isFiltered && !request.shows!.test(text)
        const isDenied = status === 403 || isHidden || request.denial?.test(text) === true
        if (isAllowed ? isDenied || status >= 300 : !isDenied)
          mismatches.push(`${request.line} ${title}: ${status} ${text}`)
      }
    }
    assert.deepEqual(mismatches, [])
  }
  const statusAs = async (user: string, request: RouteRequest): Promise<number> =>
    (await send(runtime, { ...request, user })).status
  return Object.assign(stack.move(), { admin, ok, statusAs, assertPermissions })
}

async function send(runtime: ServiceRuntime, { line, body, user }: RouteRequest & { readonly user: string }) {
  const [method, url] = line.split(' ') as [string, string]
  const headers = { authorization: `Basic ${btoa(`${user}:${user}`)}`, 'content-type': 'application/json' }
  const request = { method, url, headers, isLocal: true, body: new TextEncoder().encode(JSON.stringify(body)) }
  const gone = new AbortController()
  const { status, body: sent } = await runtime.handle(request, gone.signal)
  const parts = typeof sent === 'string' || sent instanceof Uint8Array ? [sent] : await Array.fromAsync(sent)
  gone.abort()
  return { status, text: Buffer.concat(parts.map((part) => Buffer.from(part))).toString() }
}
