import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Ajv2020 } from 'ajv/dist/2020.js'
import { gatewayFixture, type Reply, type Sent } from './testing/gateway-fixture.ts'

test('the OpenAPI document lists exactly the routes of the gateway, and real responses match its schemas', async () => {
  await using fixture = await gatewayFixture()
  const { gateway } = fixture
  const document = (await gateway.request('/openapi.json')).json
  const ajv = new Ajv2020({ strict: false })
  const untested = new Set(
    Object.entries<object>(document.paths).flatMap(([path, item]) =>
      Object.keys(item).map((method) => `${method} ${path}`),
    ),
  )
  const check = async (
    route: string,
    { query = '', status = 200, ...sent }: Sent & { query?: string; status?: number } = {},
  ): Promise<Reply> => {
    const [method, path] = route.split(' ') as [string, string]
    const reply = await gateway.request(`${path.replace('{name}', 'q')}?${query}`, {
      method: method.toUpperCase(),
      ...sent,
    })
    assert.equal(reply.status, status, reply.text)
    const { content } = document.paths[path][method].responses[status === 200 ? 200 : 'default']
    const schema = { ...Object.values<{ schema: object }>(content)[0]!.schema, components: document.components }
    assert.notEqual(reply.lines.length, 0)
    for (const line of reply.lines) assert.ok(ajv.validate(schema, line), `${route}: ${ajv.errorsText()}`)
    untested.delete(route)
    return reply
  }
  await check('post /topics/{name}/records', { body: Buffer.of(255), query: 'key=k&header=a=b' })
  await check('post /topics/{name}/records', {
    body: '{"value":{"a":1}}\n'.repeat(3),
    headers: { 'content-type': 'application/x-ndjson' },
  })
  await check('get /topics/{name}/records', { query: 'decode=true' })
  await check('get /topics/{name}/records', { query: 'from=never', status: 400 })
  const { jobs } = (await check('post /queues/{name}/take', { query: 'limit=4&waitMs=20000' })).json
  const bodyOf = (index: number): string => JSON.stringify({ receipts: [jobs[index].receipt] })
  for (const [i, type] of ['renew', 'accept', 'release', 'reject'].entries())
    await check(`post /queues/{name}/${type}`, { body: bodyOf(i % 3) })
  await check('post /queues/{name}/postpone', { body: bodyOf(3), query: 'delayMs=5000' })
  await check('post /queues/{name}/accept', { body: bodyOf(0), status: 409 })
  assert.deepEqual([...untested], [])
  for (const [path, item] of Object.entries<object>(document.paths)) {
    const { status, headers } = await gateway.request(path.replace('{name}', 'q'), { method: 'DELETE' })
    assert.deepEqual([status, headers['allow']], [405, Object.keys(item).join(', ').toUpperCase()])
  }
})
