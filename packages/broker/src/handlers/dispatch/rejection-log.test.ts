import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { errorCode } from '@ottla/protocol'
import { LINES_MAX } from '../../clients/rate-limited-log.ts'
import { allowAll } from '../../security/authorizer.ts'
import { ClientIdentity } from '../request/client-identity.ts'
import { RejectionLog, rejectionsIn } from './rejection-log.ts'

const client = new ClientIdentity({
  listener: 'PLAINTEXT',
  address: '127.0.0.1',
  connectionId: 1,
  authorizer: allowAll,
})

test('finds errors at every nesting level of a response, together with their topic or resource', () => {
  assert.deepEqual(rejectionsIn({ errorCode: 0, topics: [{ name: 'a', errorCode: 0 }] }), [])
  assert.deepEqual(rejectionsIn({ errorCode: 42, apiKeys: [] }), [{ subject: '', code: 42, message: null }])
  const produce = {
    responses: [
      {
        name: 't',
        partitionResponses: [
          { index: 0, errorCode: 0 },
          { index: 3, errorCode: 2, errorMessage: 'bad' },
        ],
      },
    ],
  }
  assert.deepEqual(rejectionsIn(produce), [{ subject: 't-3', code: 2, message: 'bad' }])
})

test('a topic is logged by name, even if the response has only its id', () => {
  const logger = new MemoryLogger()
  const topicName = (id: string) => (id === 'V5oZNrKddKHZeIPcRL9rnQ' ? 'orders' : null)
  const log = new RejectionLog({ logger, clock: new FakeTime(), topicName })
  const partitions = [{ partitionIndex: 2, errorCode: 29 }]
  for (const topicId of ['V5oZNrKddKHZeIPcRL9rnQ', 'gone'])
    log.note('Fetch', client, { responses: [{ topicId, partitions }] })
  const [known, unknown] = logger.lines.map(({ message }) => message)
  assert.equal(known, 'Rejected Fetch for "orders-2": TOPIC_AUTHORIZATION_FAILED')
  assert.match(unknown!, /"gone-2"/)
})

test('a request with several errors is logged in a single line', () => {
  const logger = new MemoryLogger()
  const log = new RejectionLog({ logger, clock: new FakeTime() })
  log.note('CreateTopics', client, {
    topics: [
      { name: 'a', errorCode: 17 },
      { name: 'b', errorCode: 36 },
    ],
  })
  log.note('Metadata', client, { topics: [{ name: 'a', errorCode: 0 }] })
  assert.equal(logger.lines.length, 1)
  assert.match(logger.lines[0]!.message, /Rejected CreateTopics for "a": INVALID_TOPIC_EXCEPTION/)
})

test('only the first few errors are collected from a response with many topics', () => {
  let visited = 0
  const topics = Array.from({ length: 10_000 }, (_, i) => ({
    name: `t${i}`,
    get errorCode() {
      visited++
      return 29
    },
  }))
  const logger = new MemoryLogger()
  new RejectionLog({ logger, clock: new FakeTime() }).note('Metadata', client, { topics })
  assert.match(logger.lines[0]!.message, /"t0"/)
  assert.ok(visited <= 1000, `${visited}`)
})

test('long client-supplied names are truncated in the log', () => {
  const logger = new MemoryLogger()
  const named = new ClientIdentity({ listener: 'SSL', address: '10.0.0.1', connectionId: 1, authorizer: allowAll })
  named.clientId = 'c'.repeat(32_000)
  const topics = [{ name: '\x01'.repeat(32_000), errorCode: 29 }]
  new RejectionLog({ logger, clock: new FakeTime() }).note('Metadata', named, { topics })
  assert.ok(JSON.stringify(logger.lines).length < 1000)
})

test('rejections beyond the rate limit are counted, and the count is logged later', () => {
  const logger = new MemoryLogger()
  const time = new FakeTime()
  const log = new RejectionLog({ logger, clock: time })
  for (let i = 0; i < LINES_MAX + 5; i++) log.note('Produce', client, { errorCode: 3 })
  assert.equal(logger.lines.length, LINES_MAX)
  time.advance(1000)
  log.note('Produce', client, { errorCode: 3 })
  const messages = logger.lines.slice(LINES_MAX).map(({ message }) => message)
  assert.deepEqual(messages, [
    '5 more rejected requests were not logged',
    'Rejected Produce: UNKNOWN_TOPIC_OR_PARTITION',
  ])
})

test('the principal of an authenticated client is logged', () => {
  const logger = new MemoryLogger()
  const alice = new ClientIdentity({ listener: 'SSL', address: '10.0.0.1', connectionId: 1, authorizer: allowAll })
  alice.principal = 'User:alice'
  new RejectionLog({ logger, clock: new FakeTime() }).note('CreateTopics', alice, {
    topics: [{ name: 'a', errorCode: 29 }],
  })
  assert.match(JSON.stringify(logger.lines), /TOPIC_AUTHORIZATION_FAILED.*User:alice/)
})

test('errors that are a normal step of the protocol are logged at the debug level, and do not hide other errors', () => {
  const logger = new MemoryLogger()
  const log = new RejectionLog({ logger, clock: new FakeTime() })
  const unknown = { name: 'new', errorCode: errorCode('UNKNOWN_TOPIC_OR_PARTITION') }
  log.note('Metadata', client, { topics: [unknown] })
  log.note('DescribeAcls', client, { errorCode: errorCode('SECURITY_DISABLED') })
  for (let i = 0; i < LINES_MAX; i++) log.note('EndTxn', client, { errorCode: errorCode('CONCURRENT_TRANSACTIONS') })
  log.note('Metadata', client, {
    topics: [unknown, { name: 'secret', errorCode: errorCode('TOPIC_AUTHORIZATION_FAILED') }],
  })
  const visible = logger.lines.filter(({ level }) => level !== 'debug').map(({ message }) => message)
  assert.deepEqual(visible, ['Rejected Metadata for "secret": TOPIC_AUTHORIZATION_FAILED'])
  assert.equal(logger.lines[0]!.message, 'Rejected Metadata for "new": UNKNOWN_TOPIC_OR_PARTITION')
})
