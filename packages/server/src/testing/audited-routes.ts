/**
 * For tests: a broker with its services and an audit trail, and one successful request for each administrative route.
 */
// biome-ignore-all lint/style/noRestrictedImports: the network port cannot choose the local address of a connection.
// biome-ignore-all lint/style/noRestrictedGlobals: that address depends on the platform.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { text } from 'node:stream/consumers'
import { Broker } from '@ottla/broker'
import { SECRET, SECURED } from '@ottla/broker/testing/audited-apis.ts'
import { ServiceHost } from '../host/service-host.ts'
import { SERVICES } from '../services.ts'

/**
 * The address of the HTTP caller. It differs from that of the services, where the system has more than one loopback
 * address.
 */
export const CALLER_ADDRESS = process.platform === 'linux' ? '127.0.0.7' : '127.0.0.1'
export const JWT_SECRET = `${SECRET}-${SECRET}`

export async function startWithServices(
  more: Readonly<Record<string, string>> = {},
): Promise<AsyncDisposableStack & { broker: Broker }> {
  await using stack = new AsyncDisposableStack()
  const listeners = { listeners: 'SASL_PLAINTEXT://127.0.0.1:0', 'inter.broker.listener.name': 'SASL_PLAINTEXT' }
  const settings = {
    ...SECURED,
    ...listeners,
    'gateway.jwt.secret': JWT_SECRET,
    'gateway.jwt.user.info': `root:${SECRET}`,
    ...more,
  }
  const host = new ServiceHost({ settings }, SERVICES)
  const broker = stack.use(await Broker.start(host.added({ storage: 'memory', settings })))
  stack.use(host).serve({
    bootstrap: broker.bootstrap,
    port: broker.port,
    traffic: async () => ({ brokers: 1, inBytes: 0, outBytes: 0 }),
    signPrincipal: (caller) => broker.signPrincipal(caller),
    auditTrail: () => broker.auditTrail,
  })
  return Object.assign(stack.move(), { broker })
}

export function basic(user: string): string {
  return `Basic ${btoa(`${user}:${SECRET}`)}`
}

/** Sends `METHOD PATH`, and resolves with the status and the body of the response. */
export async function send(
  { port }: Broker,
  line: string,
  {
    body,
    as = basic('root'),
    cookie,
    headers: more,
  }: { body?: unknown; as?: string; cookie?: string; headers?: object } = {},
) {
  const [method, path] = line.split(' ') as [string, string]
  const headers = {
    ...(cookie === undefined ? { authorization: as } : { cookie }),
    'content-type': 'application/json',
    ...more,
  }
  const sent = request({ host: '127.0.0.1', port, method, path, headers, localAddress: CALLER_ADDRESS, agent: false })
  const [response] = (await once(sent.end(JSON.stringify(body)), 'response')) as [IncomingMessage]
  return { status: response.statusCode!, body: await text(response) }
}

/** A route as its service declares it, a request to it, and the event that it must leave. */
type Step = readonly [route: string, request: string, body: unknown, event: string]

const SCHEMA = { schema: '"string"', metadata: { properties: { password: SECRET } } }
const own = (route: string, line: string, body: unknown, resource: string): Step => {
  return [`registry ${route}`, line.replace(' ', ' /registry'), body, `${route} ${resource} Success`]
}
const ofConsole = (route: string, line: string, body: unknown, event: string): Step => {
  return [`console ${route}`, line.replace(' ', ' /api/v1'), body, `${event} Success`]
}

export const ADMINISTRATIVE_ROUTES: readonly Step[] = [
  [
    'gateway POST /topics/{name}/records',
    'POST /topics/hooks/records',
    { card: SECRET },
    'AutoCreateTopics topic hooks Success',
  ],
  ofConsole('POST /topics', 'POST /topics', { name: 'a' }, 'CreateTopics topic a'),
  ofConsole('POST /topics/{name}/partitions', 'POST /topics/a/partitions', { total: 2 }, 'CreatePartitions topic a'),
  ofConsole(
    'PATCH /topics/{name}/settings',
    'PATCH /topics/a/settings',
    { 'retention.ms': '5000' },
    'IncrementalAlterConfigs topic a',
  ),
  ofConsole(
    'PATCH /brokers/{id}/settings',
    'PATCH /brokers/1/settings',
    { 'leader.replication.throttled.rate': '2000000' },
    'IncrementalAlterConfigs broker 1',
  ),
  // A single broker completes a move at once, so the routes that end moves are recognized by their removal of a
  // throttle.
  ofConsole('POST /moves/finish', 'POST /moves/finish', undefined, 'IncrementalAlterConfigs broker 1'),
  ofConsole(
    'PATCH /brokers/{id}/settings',
    'PATCH /brokers/1/settings',
    { 'leader.replication.throttled.rate': '1000' },
    'IncrementalAlterConfigs broker 1',
  ),
  ofConsole('DELETE /moves', 'DELETE /moves', undefined, 'IncrementalAlterConfigs broker 1'),
  ofConsole(
    'POST /moves',
    'POST /moves',
    { moves: [{ topic: 'hooks', partition: 0, from: [1], to: [1] }] },
    'AlterPartitionReassignments topic hooks',
  ),
  ofConsole(
    'POST /groups/{name}/offsets',
    'POST /groups/web/offsets',
    { topic: 'hooks', to: { at: 'end' } },
    'OffsetCommit group web',
  ),
  ofConsole('DELETE /groups/{name}', 'DELETE /groups/web', undefined, 'DeleteGroups group web'),
  ofConsole(
    'POST /topics/{name}/deletions',
    'POST /topics/hooks/deletions',
    { plan: [{ partition: 0, start: 0, end: 1, before: 1 }] },
    'DeleteRecords topic hooks',
  ),
  ofConsole('DELETE /topics/{name}', 'DELETE /topics/a', undefined, 'DeleteTopics topic a'),
  ofConsole(
    'PATCH /acls',
    'PATCH /acls',
    { add: { principal: 'User:eve', allow: ['read'], topic: ['a'] } },
    'CreateAcls acl topic:a',
  ),
  ofConsole('POST /users', 'POST /users', { name: 'eve', password: SECRET }, 'AlterUserScramCredentials user eve'),
  ofConsole('DELETE /users/{name}', 'DELETE /users/eve', undefined, 'AlterUserScramCredentials user eve'),
  ofConsole(
    'PATCH /quotas',
    'PATCH /quotas',
    { names: { user: 'eve' }, limits: { producer_byte_rate: 1024 } },
    'AlterClientQuotas quota user=eve',
  ),
  ofConsole(
    'POST /subjects/{name}/versions',
    'POST /subjects/c/versions',
    { type: 'AVRO', schema: '"long"' },
    'POST /subjects/:subject/versions subject c',
  ),
  ofConsole(
    'PATCH /subjects/{name}',
    'PATCH /subjects/c',
    { compatibility: 'FULL' },
    'PUT /config/:subject? subject-config c',
  ),
  ofConsole(
    'PATCH /registry',
    'PATCH /registry',
    { compatibility: 'FULL' },
    'PUT /config/:subject? subject-config <default>',
  ),
  ofConsole(
    'DELETE /subjects/{name}/versions/{version}',
    'DELETE /subjects/c/versions/1',
    undefined,
    'DELETE /subjects/:subject/versions/:version subject c',
  ),
  ofConsole(
    'DELETE /subjects/{name}',
    'DELETE /subjects/c?permanent=true',
    undefined,
    'DELETE /subjects/:subject subject c',
  ),
  own('POST /subjects/:subject/versions', 'POST /subjects/:.eu:s/versions', SCHEMA, 'subject :.eu:s'),
  own(
    'PUT /config/:subject?',
    'PUT /config',
    { compatibility: 'NONE', defaultMetadata: SCHEMA.metadata },
    'subject-config <default>',
  ),
  own('DELETE /config/:subject?', 'DELETE /config', undefined, 'subject-config <default>'),
  own('PUT /mode/:subject?', 'PUT /mode/x', { mode: 'READONLY' }, 'subject-mode x'),
  own('DELETE /mode/:subject?', 'DELETE /mode/x', undefined, 'subject-mode x'),
  own('DELETE /subjects/:subject/versions/:version', 'DELETE /subjects/:.eu:s/versions/1', undefined, 'subject :.eu:s'),
  own('DELETE /subjects/:subject', 'DELETE /subjects/:.eu:s?permanent=true', undefined, 'subject :.eu:s'),
  own('DELETE /contexts/:context', 'DELETE /contexts/.eu', undefined, 'context .eu'),
  own('POST /takeover', 'POST /takeover?force=true', undefined, 'registry _schemas'),
]

export async function administerOverHttp(broker: Broker): Promise<void> {
  for (const [, line, body] of ADMINISTRATIVE_ROUTES) {
    const response = await send(broker, line, { body })
    assert.ok(response.status < 300, `${line}: ${response.status} ${response.body}`)
  }
}
