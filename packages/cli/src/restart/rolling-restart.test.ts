/** Restarts of brokers that report a problem. rolling-restart.model.test.ts has the order and the waits for replicas. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { Intercepts } from '@ottla/client/testing/intercepts.ts'
import { DescribeTaskFailures } from '@ottla/protocol/apis/10010-describe-task-failures.ts'
import { runInMemory } from '../testing/cli-fixture.ts'
import { threeMachines } from '../testing/three-machines.ts'

/** Restarts the brokers 2 and 3. Broker 2 reports a problem for this time after its start. */
async function restart(t: TestContext, { degradedMs, options = '' }: { degradedMs: number; options?: string }) {
  await using machines = await threeMachines()
  const { time } = machines
  const restarted: string[] = []
  let soundMs = 0
  new Intercepts(t).on(DescribeTaskFailures, async (_, send, address) => ({
    ...(await send()),
    ...(address === 'host-2:9092' && time.monotonicMs() < soundMs && { restartProblem: 'it has no keys' }),
  }))
  const runShell = async (_: string, variables: Readonly<Record<string, string>>) => {
    const id = Number(variables['BROKER_ID'])
    restarted.push(`${id}${time.monotonicMs() < soundMs ? ' meanwhile' : ''}`)
    await machines.end(id)
    await machines.launch(id)
    if (id === 2) soundMs = time.monotonicMs() + degradedMs
    return null
  }
  const args = `cluster restart 2 3 --execute --command go --timeout 30s${options}`.split(' ')
  return { ...(await runInMemory({ ...machines, runShell }, args)), restarted }
}

test('the next broker stops only when the last one reports no problem', async (t) => {
  const { code, text, restarted } = await restart(t, { degradedMs: 20_000 })
  assert.deepEqual([code, restarted], [0, ['2', '3']], text)
  assert.match(text, /Waiting: broker 2 is degraded: it has no keys\. .* --allow-degraded\n/)
})

test('a problem that lasts ends the restart', async (t) => {
  const { code, restarted } = await restart(t, { degradedMs: Infinity })
  assert.deepEqual([code, restarted], [1, ['2']])
})

test('--allow-degraded continues in spite of a problem', async (t) => {
  const { code, restarted } = await restart(t, { degradedMs: Infinity, options: ' --allow-degraded' })
  assert.deepEqual([code, restarted], [0, ['2', '3 meanwhile']])
})
