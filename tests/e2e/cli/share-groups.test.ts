/** `ottla consume --share` and `ottla group` with a share group, and the operations on its offsets. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import { systemClock } from '@ottla/base/time'
import { Broker } from '@ottla/broker'
import { fakeStreams } from '@ottla/cli/testing/cli-fixture.ts'
import { runCommand } from '@ottla/cli/testing/internals.ts'
import { openClient } from '@ottla/client'
import { createTopics, deleteGroupOffsets, incrementalAlterConfigs } from '@ottla/client/admin'
import { ShareConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'

/** Creates a topic that has two partitions with five records each. */
async function startFixture() {
  const stack = new AsyncDisposableStack()
  const broker = stack.use(await Broker.start({ storage: 'memory', port: 0 }))
  const client = stack.use(await openClient({ bootstrap: broker.bootstrap }))
  await createTopics(client, [{ name: 't', partitions: 2 }])
  const producer = stack.use(new Producer(client))
  for (let i = 0; i < 10; i++) await producer.send('t', { partition: i % 2, value: String(i) })
  const run = async (...args: string[]) => {
    const [out, err]: [string[], string[]] = [[], []]
    const code = await runCommand([...args, '--bootstrap', broker.bootstrap], {
      streams: fakeStreams({
        write: (bytes) => {
          out.push(Buffer.from(bytes as string).toString())
          return null
        },
        writeError: (text) => void err.push(text),
      }),
      clock: systemClock,
      disk: new MemoryDisk(),
      signal: new AbortController().signal,
      openClient: async (bootstrap) => await openClient({ bootstrap }),
    })
    return { code, text: out.join(''), error: err.join('') }
  }
  const offsets = async () => {
    const [group] = JSON.parse((await run('group', 'describe', 'work', '--json')).text)
    assert.equal(group.type, 'share')
    return group.partitions.map((row: { committed: number; lag: number }) => [row.committed, row.lag])
  }
  return {
    bootstrap: broker.bootstrap,
    client,
    run,
    offsets,
    [Symbol.asyncDispose]: () => stack[Symbol.asyncDispose](),
  }
}

test('a share group can be reset to the earliest offset, consumed from, and deleted', async () => {
  await using fixture = await startFixture()
  // The first member to join initializes the group's offsets, which makes the group a share group.
  assert.equal((await fixture.run('consume', 't', '--share', 'work', '--count', '0')).code, 0)
  const first = fixture.run('consume', 't', '--share', 'work', '--count', '1')
  await using producer = new Producer(fixture.client)
  while ((await fixture.run('group', 'list', '--type', 'share')).text.split('\n').length < 3) await producer.flush()
  const sendTimer = setInterval(() => void producer.send('t', { partition: 0, value: 'late' }).catch(() => {}), 100)
  const { code, text, error } = await first
  clearInterval(sendTimer)
  assert.deepEqual([code, text, error], [0, 'late\n', ''])

  const reset = await fixture.run('group', 'reset-offsets', 'work', '--topic', 't', '--to', 'earliest', '--execute')
  assert.deepEqual([reset.code, reset.error], [0, `Cluster: ${fixture.bootstrap}\n`])
  assert.deepEqual(
    (await fixture.offsets()).map(([committed]: number[]) => committed),
    [0, 0],
  )
  const read = await fixture.run('consume', 't', '--share', 'work', '--count', '10', '--json')
  assert.equal(read.code, 0, read.error)
  const records = read.text.trim().split('\n')
  assert.equal(new Set(records).size, 10)
  assert.match(records[0]!, /"value":/)

  const [parted] = await deleteGroupOffsets(fixture.client, 'work', { partitions: [{ topic: 't', partition: 0 }] })
  assert.match(parted!.error!.message, /deleting offsets only for whole topics/)
  const forgotten = await fixture.run('group', 'delete-offsets', 'work', '--topic', 't')
  assert.deepEqual([forgotten.code, forgotten.error], [0, `Cluster: ${fixture.bootstrap}\n`])
  assert.deepEqual(await fixture.offsets(), [])
  assert.equal((await fixture.run('group', 'delete', 'work')).text, 'Deleted group work\n')
})

test('describing a share group shows which records are acquired, released and archived', async () => {
  await using fixture = await startFixture()
  const changes = [{ name: 'share.auto.offset.reset', operation: 'set', value: 'earliest' }] as const
  await incrementalAlterConfigs(fixture.client, [{ resource: { type: 'group', name: 'work' }, changes }])
  await using worker = ShareConsumer.join(fixture.client, { group: 'work', topics: ['t'] })
  let taken = 0
  for await (const record of worker.records()) {
    if (record.offset === 0) record.reject()
    if (++taken === 10) break
  }
  await worker.commit()
  const [group] = JSON.parse((await fixture.run('group', 'describe', 'work', '--json')).text)
  const counts = { locked: 4, waiting: 0, delayed: 0, archived: 1 }
  assert.deepEqual(
    group.partitions.map(({ inFlight }: { inFlight: unknown }) => inFlight),
    [counts, counts],
  )
  const { text } = await fixture.run('group', 'describe', 'work')
  assert.match(text, /LOCKED +WAITING +DELAYED +ARCHIVED/)
  assert.match(text, /t +0 +1 +5 +4 +4 +0 +0 +1 /)
})

test('options that do not apply to a share group are rejected', async () => {
  await using fixture = await startFixture()
  const rejected = await fixture.run('consume', 't', '--share', 'work', '--group', 'other')
  assert.equal(rejected.code, 2)
  assert.match(rejected.error, /cannot be used with --share/)
})
