import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { LOCATION, ScriptedServer, SkippingTimers } from '../../testing/cloud-fixture.ts'
import type { ServerReply } from '../../testing/faulty-server.ts'
import { ATTEMPTS_MAX, failureOfStatus, RequestError } from './bucket-api.ts'
import {
  checkedEntry,
  deleteEach,
  RestClient,
  type RestClientOptions,
  type RestRequest,
  rangeResponseOf,
} from './rest-client.ts'

const GET = { method: 'GET', path: '/a', signal: new AbortController().signal } as const

/** The server repeats its last reply. */
async function clientOf(t: TestContext, replies: ServerReply[], more: Partial<RestClientOptions> = {}) {
  const server = await ScriptedServer.start(() => (replies.length > 1 ? replies.shift()! : replies[0]!))
  const timers = new SkippingTimers()
  const client = new RestClient({
    ...LOCATION,
    endpoint: server.endpoint,
    timers,
    authorize: async () => {},
    diagnose: ({ status, text }) => ({ failure: failureOfStatus(status), reason: text }),
    ...more,
  })
  t.after(() => server[Symbol.asyncDispose]())
  t.after(() => client[Symbol.dispose]())
  return { server, timers, client }
}

test('a reply says whether an earlier attempt may still be reading the body, and empty fields are not sent', async (t) => {
  const { server, client } = await clientOf(t, [{ status: 500 }, { status: 201 }])
  const request: RestRequest = {
    ...GET,
    method: 'PUT',
    query: { a: 'b c', b: '', c: undefined },
    body: [Buffer.of(1), Buffer.of(2)],
  }
  assert.deepEqual([(await client.send(request)).wasRetried, (await client.send(request)).wasRetried], [true, false])
  assert.deepEqual([server.requests[0]!.line, server.requests[0]!.headers['content-length']], ['PUT /a?a=b+c', '2'])
})

for (const [status, attempts, unknownOutcomes] of [
  [300, 1, 1],
  [403, 1, 0],
  [429, ATTEMPTS_MAX, 0],
  [500, ATTEMPTS_MAX, ATTEMPTS_MAX],
] as const) {
  test(`the status ${status} causes ${attempts} attempts, of which ${unknownOutcomes} may have been applied`, async (t) => {
    const { server, timers, client } = await clientOf(t, [{ status, body: `\u001b${'x'.repeat(9_000)}` }])
    let count = 0
    const error = await client.send({ ...GET, onUnknownOutcome: () => count++ }).catch((thrown) => thrown)
    assert.deepEqual([server.requests.length, count], [attempts, unknownOutcomes])
    assert.match(error.message, new RegExp(`^[^\u001b]{400,600} \\(status ${status}\\)$`))
    assert.ok(attempts === 1 || (timers.nowMs >= 750 && timers.nowMs <= 1_125), `${timers.nowMs}`)
  })
}

test('only a rejected token is discarded, and the request is retried only with a new one', async (t) => {
  const answers = [true, false]
  const { server, client } = await clientOf(t, [{ status: 403 }, { status: 401 }], {
    authorize: async (attempt) => void Object.assign(attempt, { discardToken: () => answers.shift() }),
  })
  await assert.rejects(client.send(GET), { failure: 'denied', status: 403 })
  await assert.rejects(client.send(GET), { failure: 'denied', status: 401 })
  assert.deepEqual([server.requests.length, answers], [3, []])
})

test('a reply that is cut off or endless is not taken for a whole one', async (t) => {
  const { server, client } = await clientOf(t, [
    { body: 'first' },
    { body: Buffer.alloc(2 ** 24 + 1) },
    { body: 'third' },
  ])
  server.failNext({ request: /./, kind: 'cut' })
  assert.equal((await client.send(GET)).text, 'third')
})

test('a range without a version is rejected and its connection closed, as is an entry of a listing without a field', async (t) => {
  const response = await (await clientOf(t, [{ body: 'a' }])).client.open(GET)
  assert.throws(() => rangeResponseOf(response, { header: 'etag', term: 'ETag' }), /returned no ETag/)
  assert.ok(response.destroyed)
  for (const wrong of [{ key: '' }, { size: Number.NaN }, { modifiedMs: Number.NaN }])
    assert.throws(() => checkedEntry({ key: 'a', size: 0, modifiedMs: 0, ...wrong }), { failure: 'unavailable' })
})

test('disposal closes a connection that is in use', async (t) => {
  const { client } = await clientOf(t, [{ body: 'a' }])
  const { socket } = await client.open(GET)
  client[Symbol.dispose]()
  assert.ok(socket.destroyed)
})

test('a throttled request waits longer before each retry', async (t) => {
  const { timers, client } = await clientOf(t, [{ status: 429 }], {
    diagnose: () => ({ failure: 'throttled', reason: '' }),
  })
  await assert.rejects(client.send(GET), { failure: 'unavailable', message: 'the request failed (status 429)' })
  assert.ok(timers.nowMs >= 11_000 && timers.nowMs <= 16_500, `${timers.nowMs}`)
})

test('a range has the length that its response states', async (t) => {
  const { client } = await clientOf(t, [{ headers: { etag: 'v' }, body: 'abc' }])
  assert.equal(rangeResponseOf(await client.open(GET), { header: 'etag', term: 'ETag' }).contentLength, 3)
})

test('a deletion ignores missing objects, and fails if any other object remains', async () => {
  const { signal } = new AbortController()
  const remove = async (key: string): Promise<void> => {
    if (key === 'absent' || key === 'denied' || key === 'unavailable') throw new RequestError('Failed', key)
  }
  await deleteEach(['a', 'absent', 'b'], remove, { signal })
  for (const failure of ['denied', 'unavailable'])
    await assert.rejects(deleteEach(['a', 'absent', failure], remove, { signal }), { failure })
})
