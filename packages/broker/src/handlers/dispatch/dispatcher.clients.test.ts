/** What the dispatcher of a whole broker reports to the list of clients. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { AlterClientQuotas } from '@ottla/protocol/apis/49-alter-client-quotas.ts'
import { DescribeClients } from '@ottla/protocol/apis/10070-describe-clients.ts'
import { BrokerFixture, batchOf, produceOne, produceRequest } from '../../testing/broker-fixture.ts'

test('the list of clients has the groups of a client, its errors and its throttling', async () => {
  await using fixture = await BrokerFixture.start()
  const { time } = fixture
  using admin = await fixture.connect()
  await fixture.createTopic(admin, 't')
  const entity = [{ entityType: 'client-id', entityName: 'app' }]
  const ops = [{ key: 'producer_byte_rate', value: 1_000, remove: false }]
  await admin.request(AlterClientQuotas, 1, { entries: [{ entity, ops }], validateOnly: false })

  using app = await fixture.connect({ clientId: 'app', allowsDelay: true })
  await time.until(app.request(FindCoordinator, 3, { key: 'g', keyType: 0 }))
  await time.run(1_000)
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, committedOffset: 0 }] }]
  await time.until(app.request(OffsetCommit, 8, { groupId: 'g', memberId: '', topics }))
  await time.until(produceOne(app, batchOf(), { acks: 2 }))
  const large = produceRequest(batchOf({ records: [{ value: 'v'.repeat(20_000) }] }))
  const { throttleTimeMs } = await time.until(app.request(Produce, 12, large))

  const { entries } = await admin.request(DescribeClients, 0, {})
  assert.deepEqual(
    entries.map(({ kind, topic, groupId, lastErrorCode }) => [kind, topic, groupId, errorName(lastErrorCode)]),
    [
      ['group', 't', 'g', 'NONE'],
      ['error', 't', '', 'INVALID_REQUIRED_ACKS'],
      ['write', 't', '', 'NONE'],
    ],
  )
  assert.partialDeepStrictEqual(entries[0], { clientId: 'app', throttledRequests: 1, lastThrottleMs: throttleTimeMs })
})
