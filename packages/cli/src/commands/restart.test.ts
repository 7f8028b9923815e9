import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runInMemory } from '../testing/cli-fixture.ts'
import { threeMachines } from '../testing/three-machines.ts'

/** Three brokers with a topic that needs two of them. Broker 1 is the controller. */
async function fixture() {
  const machines = await threeMachines()
  await machines.ottla('topic create orders --partitions 3 --replication-factor 3 --config min.insync.replicas=2')
  const calls: string[] = []
  const bounce = async (id: number): Promise<null> => {
    await machines.end(id)
    await machines.launch(id)
    return null
  }
  const restart = (more: string, act: (id: number) => Promise<string | null> = bounce) => {
    const runShell = (command: string, variables: Readonly<Record<string, string>>) => {
      calls.push(`${command} ${variables['BROKER_ID']}@${variables['HOST']}`)
      return act(Number(variables['BROKER_ID']))
    }
    const args = `cluster restart --command go --timeout 10s ${more}`.trim().split(' ')
    return runInMemory({ ...machines, runShell }, args)
  }
  return { ...machines, calls, bounce, restart }
}

test('restarts the controller last, waits for a command that returns early, and returns the leaderships', async () => {
  await using one = await fixture()
  const leaders = async () => JSON.parse(await one.ottla('topic describe orders --json'))
  const leadersOf = (described: unknown) => JSON.stringify(described).match(/"leader":\d/g)
  const before = leadersOf(await leaders())
  assert.match((await one.restart('')).text, /^ +3 +1 +own +- +yes\nNothing was restarted/m)
  let running = 0
  const { code, text } = await one.restart('--execute', async (id) => {
    assert.equal(running++, 0)
    one.time.after(2_000, () => void one.bounce(id).then(() => running--))
    return null
  })
  assert.deepEqual([code, running, one.calls], [0, 0, ['go 2@host-2', 'go 3@host-3', 'go 1@own']], text)
  assert.deepEqual([leadersOf(await leaders()), before?.length], [before, 3])
})

test('stops when the command fails, and continues with the broker that it left down', async () => {
  await using one = await fixture()
  const failed = await one.restart('--execute', (id) =>
    id === 2 ? one.bounce(2) : one.end(id).then(() => 'exit code 7'),
  )
  assert.equal(failed.code, 1)
  assert.match(failed.text, /ottla cluster restart 3 1 …\n.*The command failed for broker 3: exit code 7/)
  const { code, text } = await one.restart('3 1 --execute')
  assert.deepEqual([code, one.calls.slice(2)], [0, ['go 3@host-3', 'go 1@own']], text)
})

for (const [fault, stops, message] of [
  ['does not stop the broker', false, /Timed out: the command has not stopped broker 2/],
  ['does not start it again', true, /Timed out: broker 2 is not back/],
] as const) {
  test(`a command that ${fault} is run only once`, async () => {
    await using one = await fixture()
    const { code, text } = await one.restart('--execute', async (id) => (stops ? one.end(id).then(() => null) : null))
    assert.deepEqual([code, one.calls], [1, ['go 2@host-2']])
    assert.match(text, message)
  })
}

test('no broker stops while a partition needs it', async () => {
  await using one = await fixture()
  assert.equal(await one.ottla('broker can-stop 2'), 'Yes: broker 2 can stop now\n')
  assert.equal((await one.run('broker can-stop 2 3')).code, 1)
  assert.equal((await one.run('broker can-stop 9')).code, 4)
  await one.stop(3)
  const denied = await one.run('broker can-stop 2 --allow-unavailable')
  assert.equal(denied.code, 1)
  assert.match(denied.text, /^orders +0 +1 +2 +3$/m)
  await one.ottla('broker can-stop 3')
  const { code, text } = await one.restart('--execute')
  assert.deepEqual([code, one.calls], [1, []])
  assert.match(text, /left out: broker 3[\s\S]*Timed out: without broker 2, orders-0, .* because broker 3 is down/)
  one.time.after(3_000, () => void one.launch(3))
  await one.ottla('broker can-stop 2 --wait 1m')
})

test('a partition with one replica is named beforehand, and needs an option', async () => {
  await using one = await fixture()
  await one.ottla('topic create single --partitions 3 --replication-factor 1')
  const refused = await one.restart('--execute')
  assert.deepEqual([refused.code, one.calls], [1, []])
  assert.match(refused.text, /^single +0,1,2 +1,2,3\n.*--allow-unavailable/m)
  assert.equal((await one.run('broker can-stop 2 --wait 1h')).code, 1)
  const { code, text } = await one.restart('2 --execute --allow-unavailable')
  assert.deepEqual([code, one.calls], [0, ['go 2@host-2']], text)
})
