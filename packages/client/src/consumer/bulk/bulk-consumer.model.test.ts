/** Runs the model of bulk consumers, and shows that it finds planted bugs. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { eachWalk, Walk } from '@ottla/base/testing/walk.ts'
import { BulkModel } from '../../testing/bulk-model.ts'
import { Intercepts } from '../../testing/intercepts.ts'
import { runApplication } from '../../testing/queue-fixture.ts'
import type { NewOffset } from '../group/offset-requests.ts'
import { GroupConsumer } from '../group-consumer.ts'
import { BulkCommits } from './bulk-commits.ts'
import { BulkRetries } from './bulk-retries.ts'
import { Bulk, Bulks } from './bulks.ts'

/** Each planted bug must be found within this many seeds. */
const SEEDS_MAX = 30

function modelIn(t: TestContext, { hasFaults }: { hasFaults: boolean }): (walk: Walk) => Promise<void> {
  t.mock.method(process, 'emitWarning', () => {})
  const intercepts = new Intercepts(t)
  return (walk) => runApplication((application) => new BulkModel(application, { walk, hasFaults }).run(intercepts))
}

test('stops, rollouts and failed calls neither lose nor repeat a record', async (t) => {
  await eachWalk({ file: import.meta.url, count: IS_NIGHTLY ? 300 : 3 }, modelIn(t, { hasFaults: false }))
})

test('kills, outages, hung calls and failed commits lose no record', async (t) => {
  await eachWalk({ file: import.meta.url, count: IS_NIGHTLY ? 300 : 3 }, modelIn(t, { hasFaults: true }))
})

const { handOver } = BulkCommits.prototype

const PLANTED: Record<string, { finding: RegExp; hasFaults?: true; plant: (mock: TestContext['mock']) => unknown }> = {
  'a commit covers waiting records': {
    finding: /A commit skips/,
    plant: (mock) => mock.method(Bulks.prototype, 'firstOffsets', () => () => Infinity),
  },
  'a call that throws counts as processed': {
    finding: /skips/,
    plant: (mock) => mock.method(BulkRetries.prototype, 'failed', async () => true),
  },
  'a retry omits some of the records': {
    finding: /skips/,
    plant: (mock) =>
      mock.method(BulkRetries.prototype, 'failed', async (bulk: Bulk) => {
        bulk.chunks.reverse().pop()
        return false
      }),
  },
  'a rebalance does not wait for the running call': {
    finding: /repeats/,
    plant: (mock) => mock.method(Bulk.prototype, 'has', () => false),
  },
  'revoked records are dropped before the last commit': {
    finding: /A commit skips/,
    plant: (mock) => {
      const instances = mock.method(Bulks.prototype, 'add').mock
      mock.method(BulkCommits.prototype, 'handOver', function (this: BulkCommits, keys: ReadonlySet<string>) {
        for (const call of instances.calls) (call.this as Bulks).drop(keys)
        return handOver.call(this, keys)
      })
    },
  },
  'the records of a revoked partition are kept': {
    finding: /repeats/,
    plant: (mock) => mock.method(Bulks.prototype, 'drop', () => {}),
  },
  'a late call finishes the records of a partition that has come back': {
    finding: /skips/,
    hasFaults: true,
    plant: (mock) => {
      const { finish } = Bulks.prototype
      mock.method(Bulk.prototype, 'has', () => false)
      mock.method(Bulks.prototype, 'finish', function (this: Bulks) {
        finish.call(this, this.first!)
      })
    },
  },
  'transaction markers are not committed': {
    finding: /The group stays at/,
    plant: (mock) => {
      const read = new Map<string, number>()
      const { add } = Bulks.prototype
      const { commit } = GroupConsumer.prototype
      mock.method(Bulks.prototype, 'add', function (this: Bulks, ...[batch, nowMs]: Parameters<typeof add>) {
        read.set(`${batch.topic}-${batch.partition}`, batch.nextOffset)
        add.call(this, batch, nowMs)
      })
      mock.method(GroupConsumer.prototype, 'commit', function (this: GroupConsumer, offsets: readonly NewOffset[]) {
        return commit.call(
          this,
          offsets.filter((one) => one.offset <= (read.get(`${one.topic}-${one.partition}`) ?? 0)),
        )
      })
    },
  },
}

for (const [bug, { finding, hasFaults = false, plant }] of Object.entries(PLANTED)) {
  test(`the model finds a planted bug: ${bug}`, async (t) => {
    const run = modelIn(t, { hasFaults })
    plant(t.mock)
    await assert.rejects(async () => {
      for (let seed = 1; seed <= SEEDS_MAX; seed++) await run(new Walk(seed))
    }, finding)
  })
}
