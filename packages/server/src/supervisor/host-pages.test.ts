import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hostPage } from './host-pages.ts'
import { PageRequests, sendPage } from './page-requests.ts'

const ok = (...lines: string[]) => ({ status: 200, body: lines.map((line) => `${line}\n`).join('') })

test('the metrics of a host describe each metric once, and label each sample with its broker', () => {
  const { status, body } = hostPage('/metrics', [
    { id: 1, page: ok('# HELP a A.', '# TYPE a gauge', 'a 1', '# TYPE h histogram', 'h_bucket{le="1"} 2', 'h_sum 3') },
    { id: 1001, page: null },
    {
      id: 2001,
      page: ok('# TYPE c gauge', 'c{x="a b",broker="7"} 4', 'c{} 5', '# HELP a A.', '# TYPE a gauge', 'a 6'),
    },
    { id: 3001, page: { status: 503, body: 'not ready\n' } },
  ])
  assert.equal(status, 200)
  assert.deepEqual(
    body
      .replace(/^# HELP ottla_host.*\n/m, '')
      .trimEnd()
      .split('\n'),
    [
      ...['# HELP a A.', '# TYPE a gauge', 'a{broker="1"} 1', 'a{broker="2001"} 6'],
      ...['# TYPE h histogram', 'h_bucket{broker="1",le="1"} 2', 'h_sum{broker="1"} 3'],
      '# TYPE ottla_host_broker_up gauge',
      ...['ottla_host_broker_up{broker="1001"} 0', 'ottla_host_broker_up{broker="3001"} 0'],
      ...['# TYPE c gauge', 'c{broker="2001",x="a b",exported_broker="7"} 4', 'c{broker="2001"} 5'],
    ],
  )
})

test('a probe of a host succeeds only if it does for each broker, and otherwise names the brokers', () => {
  const first = { id: 1, page: ok('in sync') }
  assert.deepEqual(hostPage('/in-sync', [first, { ...first, id: 1001 }]), ok('in sync'))
  const behind = { id: 1001, page: { status: 503, body: 'replicas out of sync: 2\n' } }
  assert.deepEqual(hostPage('/in-sync', [first, behind, { id: 2001, page: null }]), {
    status: 503,
    body: 'broker 1001: replicas out of sync: 2\nbroker 2001: not responding\n',
  })
})

test('a request fails at once when the other process has exited', async () => {
  const requests = new PageRequests(() => {})
  const page = requests.request('/ready')
  requests.abandon()
  assert.equal((await page).status, 503)
})

test('a long page travels in parts, once for all concurrent requests, and a failure ends it', async () => {
  const body = 'x'.repeat(600_000)
  let asked = 0
  const respond = async () => (++asked === 1 ? { status: 200, body } : Promise.reject(new Error('stopped')))
  const requests: PageRequests = new PageRequests(
    (path) => void sendPage(path, respond, (part) => requests.receive(part)),
  )
  const [one, other] = await Promise.all([requests.request('/metrics'), requests.request('/metrics')])
  assert.deepEqual([one.status, one.parts.join('') === body, other === one], [200, true, true])
  assert.ok(one.parts.every(({ length }) => length < body.length / 2))
  assert.deepEqual(await requests.request('/metrics'), { status: 500, parts: ['Error: stopped\n'] })
})
