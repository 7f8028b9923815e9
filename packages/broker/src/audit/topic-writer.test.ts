import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from '@ottla/config'
import { AUDIT_MARK, type MetadataImage } from '@ottla/metadata'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import { TopicWriter } from './topic-writer.ts'

const MARKED = { [AUDIT_MARK]: 'true' }

/** The topic's leader is another broker. Each of `errors` is the outcome of one command. */
function writerOf(existing: Record<string, string> | null, errors: ErrorName[] = []) {
  const { config } = loadConfig({ overrides: { 'audit.retention.ms': '86400000' } })
  const done: string[] = []
  let configs = existing && new Map(Object.entries(existing))
  const image = () => {
    const topics = configs === null ? [] : [{ id: 'id', name: '__audit_log', configs, partitions: [{ leader: 2 }] }]
    const by = (field: 'id' | 'name') => new Map(topics.map((topic) => [topic[field], topic]))
    return { topicsByName: by('name'), topicsById: by('id'), supports: new Map() } as unknown as MetadataImage
  }
  const outcomes = () => [errors.length > 0 ? new ProtocolError(errors.shift()!) : null] as never
  const writer = new TopicWriter({
    brokerId: 1,
    config: () => config,
    image,
    partitions: { find: () => undefined },
    lines: {
      send: async () => {
        done.push('produce')
        return { responses: [{ partitionResponses: [{ errorCode: 0 }] }] } as never
      },
    },
    controller: {
      createTopics: async ([topic], { validateOnly }) => {
        done.push(`create ${topic!.partitionCount} ${topic!.replicationFactor}`)
        assert.deepEqual(topic!.configs, [{ name: AUDIT_MARK, value: 'true' }])
        if (errors.length === 0 && !validateOnly) configs = new Map(topic!.configs.map((one) => [one.name, one.value!]))
        return outcomes()
      },
      alterConfigs: async ([command]) => {
        const { complete, changes } = command!
        done.push(`${complete ? 'replace' : 'set'} ${changes.map(({ key, value }) => `${key}=${value}`)}`)
        return outcomes()
      },
    },
  })
  return { done, write: () => writer.write(Buffer.alloc(0)) }
}

test('the first write creates the marked topic and sets its retention, and later ones only produce', async () => {
  const { done, write } = writerOf(null)
  await write()
  await write()
  assert.deepEqual(done, ['create -1 -1', 'set retention.ms=86400000', 'produce', 'produce'])
})

test('a topic that has the retention is not altered, and a user’s topic is neither altered nor written', async () => {
  const own = writerOf({ ...MARKED, 'retention.ms': '86400000' })
  await own.write()
  const users = writerOf({})
  await assert.rejects(users.write(), /is an ordinary topic/)
  assert.deepEqual([own.done, users.done], [['produce'], []])
})

test('a failed creation is reported with its cause, unless another broker has created the topic first', async () => {
  await assert.rejects(writerOf(null, ['INVALID_REPLICATION_FACTOR']).write(), { error: 'INVALID_REPLICATION_FACTOR' })
  await assert.rejects(writerOf(null, ['TOPIC_ALREADY_EXISTS']).write(), { error: 'UNKNOWN_TOPIC_OR_PARTITION' })
})

test('nothing is written until the retention is set', async () => {
  const { done, write } = writerOf(MARKED, ['REQUEST_TIMED_OUT'])
  await assert.rejects(write(), { error: 'REQUEST_TIMED_OUT' })
  await write()
  assert.deepEqual(done, ['set retention.ms=86400000', 'set retention.ms=86400000', 'produce'])
})
