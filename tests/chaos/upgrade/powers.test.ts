/**
 * An upgrade grants nothing: with unchanged settings, the holder of the console's token is denied every change that a
 * release denied.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { BrokerProcess } from '../../support/broker-process.ts'
import { commandOf, releases } from '../../support/releases.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

/** Every release from this format on has the settings below. */
const FORMAT_MIN = 5
const TOKEN = 'the-token-of-the-support-team'
/** New routes that can do no more harm than an older one. */
const WITHIN: Readonly<Record<string, string>> = {
  'POST /topics/{name}/settings/plan': 'PATCH /topics/{name}/settings',
  'POST /brokers/{id}/settings/plan': 'PATCH /brokers/{id}/settings',
  'DELETE /topics/{name}/downloads/{id}': 'POST /topics/{name}/records/search',
  'POST /topics/{name}/records/resend-plan': 'POST /topics/{name}/records',
  'POST /topics/{name}/records/resend': 'POST /topics/{name}/records',
  'PATCH /groups/{name}/jobs': 'POST /topics/{name}/records',
}

/** Returns a request for each route of the console's API other than GET. */
async function changesOf(broker: BrokerProcess): Promise<string[]> {
  const { paths } = (await (await send(broker, 'GET /openapi.json')).json()) as { paths: Record<string, object> }
  return Object.entries(paths).flatMap(([path, methods]) =>
    Object.keys(methods).flatMap((method) =>
      /^(post|put|patch|delete)$/.test(method) ? `${method.toUpperCase()} ${path}` : [],
    ),
  )
}

async function send(broker: BrokerProcess, line: string): Promise<Response> {
  const [method, path] = line.replaceAll(/\{\w+\}/g, '1').split(' ') as [string, string]
  const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' }
  const body = method === 'GET' ? null : '{"compatibility":"NONE"}'
  return await fetch(`http://${broker.bootstrap}/api/v1${path}`, { method, headers, body })
}

for (const { name, commit } of releases().filter(({ format }) => format >= FORMAT_MIN)) {
  test(`what ${name} denied to the users of a console is still denied after the upgrade`, async () => {
    const writes: string[] = []
    await using registry = createServer(({ method, url }, response) => {
      if (method !== 'GET') writes.push(`${method} ${url}`)
      response.writeHead(200, { 'content-type': 'application/json', connection: 'close' }).end('{}')
    })
    await once(registry.listen(0, '127.0.0.1'), 'listening')
    using directory = new TempDirectory('upgrade-powers')
    const settings = directory.write('server.properties', [
      `console.token=${TOKEN}`,
      `console.schema.registry.url=http://127.0.0.1:${(registry.address() as AddressInfo).port}`,
      'console.schema.registry.user.info=operator:secret',
    ])
    const options = { dataDir: directory.of('data'), args: [settings] }
    await using old = await BrokerProcess.start({ ...options, ottla: await commandOf(commit) })
    const offered = await changesOf(old)
    assert.ok(offered.includes('POST /topics'))
    await old.stop()

    await using upgraded = await BrokerProcess.start(options)
    const changes = await changesOf(upgraded)
    const statuses = await Array.fromAsync(changes, async (line) => (await send(upgraded, line)).status)
    assert.deepEqual(
      changes.filter((line, i) => !offered.includes(WITHIN[line] ?? line) && statuses[i] !== 403),
      [],
    )
    assert.equal(statuses[changes.indexOf('POST /topics')], 400)
    assert.deepEqual(writes, [])
  })
}
