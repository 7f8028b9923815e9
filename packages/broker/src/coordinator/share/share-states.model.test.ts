/**
 * Two groups write the states of four partitions through shared requests, while their two coordinators change, and
 * responses are lost.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { eachWalk } from '@ottla/base/testing/walk.ts'
import { type AnyApi, type ErrorName, errorCode } from '@ottla/protocol'
import { coordinatorKey } from './share-partition-state.ts'
import { ShareStates, type ShareStatesOptions } from './share-states.ts'

const IDS = ['g', 'h'].flatMap((groupId) =>
  ['A', 'B'].flatMap((letter) => [0, 1].map((partition) => ({ groupId, topicId: letter.repeat(22), partition }))),
)

interface Request {
  readonly groupId: string
  readonly topics: readonly { topicId: string; partitions: readonly { partition: number; startOffset: number }[] }[]
}

test('an operation succeeds only once the coordinator of its own partition has executed it, and gets only its own error', async () => {
  await eachWalk({ file: import.meta.url, count: IS_NIGHTLY ? 150 : 15 }, async (walk) => {
    const time = new FakeTime({ isAlone: true })
    const leaders = new Map(IDS.map((id) => [coordinatorKey(id), 2 + walk.random.below(2)]))
    const fenced = coordinatorKey(walk.pick(IDS))
    const executed = new Set<string>()
    const outcomes: Promise<void>[] = []

    async function send(broker: number, { name }: AnyApi, { groupId, topics }: Request) {
      const routes = new Map(leaders)
      await time.sleep(10)
      const execute = (key: string, startOffset: number): ErrorName => {
        if (routes.get(key) !== broker) return 'UNKNOWN_SERVER_ERROR'
        if (leaders.get(key) !== broker) return 'NOT_COORDINATOR'
        if (walk.random.below(8) === 0) return 'COORDINATOR_LOAD_IN_PROGRESS'
        if (key === fenced) return 'FENCED_STATE_EPOCH'
        executed.add(`${name} ${key} ${startOffset}`)
        return 'NONE'
      }
      const results = topics.map(({ topicId, partitions }) => ({
        topicId,
        partitions: partitions.map(({ partition, startOffset }) => ({
          partition,
          errorCode: errorCode(execute(coordinatorKey({ groupId, topicId, partition }), startOffset)),
        })),
      }))
      if (walk.oneIn(8, 'a response is lost')) throw new Error('The connection was closed')
      return { results }
    }

    const topic = { coordinatingPartitionOf: async (key: string) => ({ leader: leaders.get(key) }) }
    using states = new ShareStates({
      brokerId: 1,
      timers: time,
      coordinator: { topic },
      lines: { send },
      isLeader: () => true,
    } as unknown as ShareStatesOptions)

    function call(): void {
      const id = walk.pick(IDS)
      const key = coordinatorKey(id)
      const fields = { stateEpoch: 0, startOffset: outcomes.length }
      const kind = walk.pick(['Write', 'Write', 'Initialize'])
      const outcome = (kind === 'Write' ? states.write(id, fields as never) : states.initialize(id, fields)).then(
        () => assert.ok(executed.has(`${kind}ShareGroupState ${key} ${fields.startOffset}`), `${key} was not written`),
        ({ error }) => assert.deepEqual([key, error], [fenced, 'FENCED_STATE_EPOCH']),
      )
      outcome.catch(() => {})
      outcomes.push(outcome)
    }

    await walk.take(
      12,
      {
        'five operations begin together': () => Array.from({ length: 5 }, call),
        'a coordinator moves': () => leaders.set(coordinatorKey(walk.pick(IDS)), walk.pick([-1, 2, 3])),
      },
      () => time.run(5),
    )
    for (const key of leaders.keys()) leaders.set(key, 2)
    await time.until(Promise.all(outcomes))
  })
})
