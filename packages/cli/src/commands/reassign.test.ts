/** Tests `ottla cluster reassign` and `moves` on three machines, in fake time. A move to a stopped broker stays in progress. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { threeMachines } from '../testing/three-machines.ts'

/** The topic `t` has two partitions on broker 1. */
async function fixture() {
  const cluster = await threeMachines()
  const reassign = (targets: readonly (readonly number[])[], options = '--execute') => {
    const partitions = targets.map((replicas, partition) => ({ topic: 't', partition, replicas }))
    cluster.files.replaceFile('/plan.json', Buffer.from(JSON.stringify({ version: 1, partitions })))
    return cluster.ottla(`cluster reassign /plan.json ${options}`.trim())
  }
  const replicas = async (): Promise<string> => {
    await cluster.time.run(5_000)
    const { moves } = JSON.parse(await reassign([[1], [1]], '--json')) as { moves: { from: number[] }[] }
    return moves.map(({ from }) => from.join()).join(' ')
  }
  await cluster.ottla('topic create t -p 2 -r 1')
  await reassign([[1], [1]])
  assert.equal(await replicas(), '1 1')
  return { ...cluster, reassign, replicas }
}

test('a plan is only shown without --execute, and partitions that are in place are counted apart', async () => {
  await using cluster = await fixture()
  assert.match(await cluster.reassign([[2, 3], [1]], ''), /t +0 +1 +2,3\n.*\nNothing was changed/)
  assert.equal(await cluster.replicas(), '1 1')
  assert.match(await cluster.reassign([[2, 3], [1]]), /\n1 reassignment has started.*\n1 partition already had/)
  assert.equal(await cluster.replicas(), '2,3 1')
})

test('a throttled plan may change the replication factor, and ends when its moves are done', async () => {
  await using cluster = await fixture()
  assert.match(await cluster.reassign([[2, 3], [3]], '--execute --throttle 1MB'), /2 moves done, and the throttle was/)
  assert.equal(await cluster.ottla('cluster moves --json'), '[]\n')
  assert.equal(await cluster.replicas(), '2,3 3')
})

for (const [targets, report] of [
  [[[3]], /\n1 reassignment was cancelled\.\n$/],
  [[[3], [3]], /\n2 reassignments were cancelled\.\n$/],
] as const) {
  test(`cancelling ${targets.length} of two partitions' moves restores their replicas`, async () => {
    await using cluster = await fixture()
    await cluster.stop(3)
    assert.match(await cluster.reassign(targets), /blocked until these brokers are running: 3\./)
    assert.equal(JSON.parse(await cluster.ottla('cluster moves --json')).length, targets.length)
    assert.match(await cluster.ottla('cluster moves --cancel'), report)
    assert.equal(await cluster.replicas(), '1 1')
  })
}
