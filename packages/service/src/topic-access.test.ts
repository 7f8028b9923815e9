import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fakeCluster, metadataResponse, settled, TOPIC_ID } from '@ottla/client/testing/fake-broker.ts'
import type { ProtocolError } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { authorizeTopic } from './topic-access.ts'

const [READ, WRITE, OMITTED] = [1 << 3, 1 << 4, -(2 ** 31)]
const denied = (acl: string) => `TOPIC_AUTHORIZATION_FAILED ${acl}`

for (const [rule, operation, error, topicAuthorizedOperations, expected] of [
  ['Read permits reading', 'read', 'NONE', READ, TOPIC_ID],
  ['Write permits writing', 'write', 'NONE', WRITE, TOPIC_ID],
  ['Read does not permit writing', 'write', 'NONE', READ, denied('Write')],
  ['Write does not permit reading', 'read', 'NONE', WRITE, denied('Read')],
  ['no operation permits nothing', 'read', 'NONE', 0, denied('Read')],
  ['a hidden topic is denied', 'read', 'TOPIC_AUTHORIZATION_FAILED', OMITTED, denied('Read')],
  ['unreported operations are left to the leader', 'read', 'NONE', OMITTED, TOPIC_ID],
  ['a missing topic has the id null', 'write', 'UNKNOWN_TOPIC_OR_PARTITION', WRITE, null],
  ['another error leaves the id unknown', 'write', 'LEADER_NOT_AVAILABLE', WRITE, undefined],
  ['a broker that does not respond leaves the id unknown', 'write', null, 0, undefined],
] as const) {
  test(rule, async () => {
    const { broker, time, open } = await fakeCluster()
    await using client = await open()
    let requests = 0
    broker.on(Metadata, ({ topics, allowAutoTopicCreation, includeTopicAuthorizedOperations }) => {
      // A read is retried after a disconnect.
      if (requests++ === 0) return 'hang-up'
      if (error === null || allowAutoTopicCreation || !includeTopicAuthorizedOperations) return null
      const response = metadataResponse({ names: topics!.map(({ name }) => name!), partitions: 1, error })
      return { ...response, topics: response.topics.map((topic) => ({ ...topic, topicAuthorizedOperations })) }
    })
    const outcome = authorizeTopic(client, { topic: 't', operation }).catch(
      ({ error, message }: ProtocolError) => `${error} ${/grant the (\w+) ACL/.exec(message)?.[1]}`,
    )
    assert.equal(await settled(time, outcome, 10_000), expected)
  })
}
