/**
 * Two groups subscribe to topics that are created, grow and are deleted, while offsets and groups are deleted and the
 * coordinator fails over. The model knows only which partitions each group has seen, and what it has committed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { eachWalk } from '@ottla/base/testing/walk.ts'
import { CHECK_INTERVAL_MS } from './testing/group-machine-fixture.ts'
import { SubscriptionFixture } from './testing/subscription-fixture.ts'

const TOPICS = ['t', 'u', 'v']

class ModelGroup {
  /** For each topic that the group has subscribed to, the number of present partitions that existed then. */
  readonly seen = new Map<string, number>()
  readonly offsets = new Map<string, number[]>()
  /** The topics in which it has committed, even if they were deleted since. */
  readonly committedIn = new Set<string>()
  readonly name: string

  constructor(name: string) {
    this.name = name
  }

  forget(topics: readonly string[]): void {
    for (const topic of topics) for (const known of [this.seen, this.offsets, this.committedIn]) known.delete(topic)
  }
}

test('a group that commits begins at 0 in exactly the partitions that are younger than its subscription', async () => {
  await eachWalk({ file: import.meta.url, count: IS_NIGHTLY ? 500 : 20 }, async (walk) => {
    const fixture = new SubscriptionFixture()
    const groups = [new ModelGroup('g'), new ModelGroup('h')]
    const countOf = (topic: string): number => fixture.image.topicsByName.get(topic)?.partitions.length ?? 0
    const change = (topic: string, count: number): void => {
      const isSeen = !walk.oneIn(3, 'during a failover')
      fixture.setTopic(topic, count, { isSeen })
      if (!isSeen) fixture.restart()
      fixture.transcript.advance(0)
    }
    const steps = {
      'a topic is created or grows': [3, (topic = walk.pick(TOPICS)) => change(topic, countOf(topic) + 1)],
      'a topic is deleted': () => {
        const topic = walk.pick(TOPICS)
        change(topic, 0)
        for (const { seen, offsets } of groups) {
          if (seen.has(topic)) seen.set(topic, 0)
          offsets.delete(topic)
        }
      },
      'a member comes and goes': [
        3,
        () => {
          const group = walk.pick(groups)
          const topics = walk.some(TOPICS)
          const committed = walk.some(topics).filter((topic) => countOf(topic) > 0)
          const offset = 1 + walk.random.below(9)
          const commits = Object.fromEntries(committed.map((topic) => [topic, offset]))
          fixture.visit(topics, { group: group.name, protocol: walk.pick(['classic', 'consumer']), commits })
          for (const topic of topics) if (!group.seen.has(topic)) group.seen.set(topic, countOf(topic))
          for (const topic of committed) {
            group.offsets.set(topic, Array(countOf(topic)).fill(offset))
            group.committedIn.add(topic)
          }
        },
      ],
      'the offsets of a topic are deleted': () => {
        const [group, topic] = [walk.pick(groups), walk.pick(TOPICS)]
        if (countOf(topic) === 0) return false
        fixture.deleteOffsets([...Array(countOf(topic)).keys()], { group: group.name, topic })
        return group.forget([topic])
      },
      'a group is deleted': (group = walk.pick(groups)) => [fixture.deleteGroups(group.name), group.forget(TOPICS)],
      'a cleanup passes': () => {
        fixture.transcript.advance(CHECK_INTERVAL_MS)
        for (const group of groups) if (group.committedIn.size === 0) group.forget(TOPICS)
      },
    } as const
    await walk.take(60, steps, () => {
      for (const { name, seen, offsets, committedIn } of groups) {
        const expected = TOPICS.flatMap((topic) =>
          Array.from({ length: countOf(topic) }, (_, index) => {
            const isNew = committedIn.size > 0 && index >= (seen.get(topic) ?? Number.POSITIVE_INFINITY)
            const offset = offsets.get(topic)?.[index] ?? (isNew ? 0 : null)
            return offset === null ? [] : `${topic}${index}=${offset}`
          }).flat(),
        )
        assert.equal(fixture.offsets(name), expected.sort().join(' '), `the offsets of ${name}`)
      }
    })
  })
})
