import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { MemoryDisk } from '@ottla/base/disk'
import { systemClock } from '@ottla/base/time'
import { Broker } from '@ottla/broker'
import { fakeStreams } from '@ottla/cli/testing/cli-fixture.ts'
import { runCommand } from '@ottla/cli/testing/internals.ts'
import { type Client, openClient } from '@ottla/client'
import {
  alterGroupOffsets,
  createPartitions,
  createTopics,
  deleteGroupOffsets,
  describeGroups,
  listGroupOffsets,
  removeMembers,
} from '@ottla/client/admin'
import { GroupConsumer, type GroupConsumerOptions } from '@ottla/client/consumer'
import { DisposedError } from '@ottla/client/errors'
import { Producer } from '@ottla/client/producer'
import { waitUntil } from '../../support/wait-until.ts'

const PARTITIONS = 3
/**
 * Shortens the defaults, with which a new group waits three seconds for more members, and members detect changes after
 * five seconds.
 */
const SETTINGS = {
  'group.initial.rebalance.delay.ms': '0',
  'group.consumer.min.heartbeat.interval.ms': '100',
  'group.consumer.heartbeat.interval.ms': '100',
}

/** A broker in this process, with a topic of three partitions. */
async function startFixture() {
  const stack = new AsyncDisposableStack()
  const broker = stack.use(await Broker.start({ storage: 'memory', port: 0, settings: SETTINGS }))
  const bootstrap = broker.bootstrap
  const client = stack.use(await openClient({ bootstrap }))
  const [created] = await createTopics(client, [{ name: 't', partitions: PARTITIONS }])
  assert.equal(created?.error, null)
  const producer = stack.use(new Producer(client))
  const produce = async (from: number, to: number): Promise<void> => {
    const numbers = Array.from({ length: to - from }, (_, index) => from + index)
    for (let partition = 0; partition < PARTITIONS; partition++) {
      const mine = numbers.filter((number) => number % PARTITIONS === partition)
      await producer.sendBatch(
        't',
        mine.map((number) => ({ partition, value: String(number) })),
      )
    }
  }
  return { client, bootstrap, produce, [Symbol.asyncDispose]: () => stack[Symbol.asyncDispose]() }
}

/**
 * A member that collects the records that it consumes. `nextAssignment` resolves when the member is assigned
 * partitions.
 */
async function member(client: Client, options: Partial<GroupConsumerOptions>, seen: string[]) {
  let assigned = deferred<void>()
  const consumer = await GroupConsumer.join(client, {
    group: 'g',
    ...('pattern' in options ? {} : { topics: ['t'] }),
    from: 'beginning',
    heartbeatIntervalMs: 100,
    ...options,
    onAssigned: () => assigned.resolve(),
  })
  const reading = (async () => {
    try {
      for await (const record of consumer.records()) seen.push(String(record.value))
    } catch (error) {
      if (!(error instanceof DisposedError)) throw error
    }
  })()
  const nextAssignment = async (): Promise<void> => {
    await assigned.promise
    assigned = deferred<void>()
  }
  return { consumer, reading, nextAssignment }
}

for (const protocol of ['classic', 'consumer'] as const) {
  test(`${protocol}: a second member is assigned some partitions, and no record is lost or read twice`, async () => {
    await using fixture = await startFixture()
    const seen: string[] = []
    await fixture.produce(0, 300)
    const first = await member(fixture.client, { protocol }, seen)
    await waitUntil('the records', () => seen.length === 300)
    assert.equal(first.consumer.assignment.length, PARTITIONS)
    const second = await member(fixture.client, { protocol }, seen)
    await second.nextAssignment()
    await fixture.produce(300, 600)
    await waitUntil('the records', () => seen.length >= 600)
    const shares = [first, second].map(({ consumer }) => consumer.assignment.length).sort()
    assert.deepEqual(shares, [1, 2])
    await first.consumer.leave()
    await waitUntil('the assignment', () => second.consumer.assignment.length === PARTITIONS)
    await fixture.produce(600, 900)
    await waitUntil('the records', () => seen.length >= 900)
    await second.consumer.leave()
    await Promise.all([first.reading, second.reading])
    assert.equal(seen.length, 900)
    assert.equal(new Set(seen).size, 900)
    const offsets = await listGroupOffsets(fixture.client, 'g')
    assert.deepEqual(
      offsets.map(({ offset, lag }) => [offset, lag]),
      Array.from({ length: PARTITIONS }, () => [300, 0]),
    )
    const [group] = await describeGroups(fixture.client, ['g'])
    assert.deepEqual([group?.state, group?.members.length], ['Empty', 0])
  })

  test(`${protocol}: uncommitted records are redelivered, and committed records are not`, async () => {
    await using fixture = await startFixture()
    await fixture.produce(0, 30)
    const options = { group: 'g', topics: ['t'], protocol, from: 'beginning', autoCommit: false } as const
    const read = async (count: number, commitAt: number): Promise<string[]> => {
      await using consumer = await GroupConsumer.join(fixture.client, options)
      const seen: string[] = []
      for await (const { value } of consumer.records()) {
        seen.push(String(value))
        if (seen.length === commitAt) await consumer.commit()
        if (seen.length === count) break
      }
      return seen
    }
    const first = await read(20, 10)
    const second = await read(20, 20)
    assert.deepEqual([...new Set([...first.slice(0, 10), ...second])].length, 30)
  })
}

test('protocol auto selects the consumer protocol if the broker supports it, and the broker resolves a pattern subscription', async () => {
  await using fixture = await startFixture()
  await createTopics(fixture.client, [
    { name: 'more-1', partitions: 2 },
    { name: 'less', partitions: 1 },
  ])
  const { consumer, reading } = await member(fixture.client, { pattern: 't|more-.*' }, [])
  await waitUntil('the assignment', () => consumer.assignment.length === PARTITIONS + 2)
  const [group] = await describeGroups(fixture.client, ['g'])
  assert.equal(group?.type, 'consumer')
  await consumer.leave()
  await reading
})

test('classic: a member also consumes topics and partitions that are created later', async () => {
  await using fixture = await startFixture()
  const { consumer, reading } = await member(fixture.client, { pattern: 't|later-.*', protocol: 'classic' }, [])
  await waitUntil('the assignment', () => consumer.assignment.length === PARTITIONS)
  await createTopics(fixture.client, [{ name: 'later-1', partitions: 2 }])
  await waitUntil('the assignment', () => consumer.assignment.length === PARTITIONS + 2)
  await createPartitions(fixture.client, [{ name: 't', total: PARTITIONS + 1 }])
  await fixture.client.metadata.refresh()
  await waitUntil('the assignment', () => consumer.assignment.length === PARTITIONS + 3)
  await consumer.leave()
  await reading
})

for (const protocol of ['classic', 'consumer'] as const) {
  test(`${protocol}: an admin can remove a member and delete offsets, except those of subscribed topics`, async () => {
    await using fixture = await startFixture()
    await fixture.produce(0, 30)
    const seen: string[] = []
    const { consumer, reading } = await member(fixture.client, { protocol }, seen)
    await waitUntil('the records', () => seen.length === 30)
    await consumer.commit()
    const partitions = [{ topic: 't', partition: 0 }]
    const [rejected] = await deleteGroupOffsets(fixture.client, 'g', { partitions })
    assert.equal(rejected?.error?.error, 'GROUP_SUBSCRIBED_TO_TOPIC')
    const [altered] = await alterGroupOffsets(fixture.client, 'g', { offsets: [{ ...partitions[0]!, offset: 1 }] })
    assert.match(altered?.error?.message ?? '', /has active members/)
    const [removed] = await removeMembers(fixture.client, 'g', { members: [{ memberId: consumer.memberId }] })
    assert.equal(removed?.error, null)
    await consumer.leave()
    await reading
    const [deleted] = await deleteGroupOffsets(fixture.client, 'g', { partitions })
    assert.equal(deleted?.error, null)
    assert.deepEqual(
      (await listGroupOffsets(fixture.client, 'g')).map(({ partition }) => partition),
      [1, 2],
    )
  })
}

/**
 * Runs a command in this process against the broker. `interrupt` simulates Ctrl-C. After `fillDisk` every write fails.
 */
function command(bootstrap: string, args: readonly string[], files: Readonly<Record<string, string>> = {}) {
  const out: string[] = []
  const err: string[] = []
  const interrupt = new AbortController()
  const outputClosed = new AbortController()
  let isFull = false
  const streams = fakeStreams({
    wholeFile: async (path) => Buffer.from(files[path] ?? ''),
    write: (bytes) => {
      if (isFull) outputClosed.abort(new Error('no space left on device'))
      else out.push(Buffer.from(bytes as string).toString())
      return null
    },
    writeError: (text) => void err.push(text),
    outputClosed: outputClosed.signal,
  })
  const signal = AbortSignal.any([interrupt.signal, outputClosed.signal])
  const code = runCommand([...args, '--bootstrap', bootstrap], {
    streams,
    clock: systemClock,
    disk: new MemoryDisk(),
    signal,
    openClient: async (address) => await openClient({ bootstrap: address, clientId: 'ottla-cli' }),
  })
  return {
    code,
    text: () => out.join(''),
    error: () => err.join(''),
    interrupt: () => interrupt.abort(new Error('Interrupted')),
    fillDisk: () => {
      isFull = true
    },
  }
}

async function output(bootstrap: string, args: readonly string[], files: Readonly<Record<string, string>> = {}) {
  const run = command(bootstrap, args, files)
  const code = await run.code
  assert.equal(code, 0, run.error())
  return run.text()
}

test('consume --group commits the printed records, leaves the group when interrupted, and resumes from the commit', async () => {
  await using fixture = await startFixture()
  await fixture.produce(0, 30)
  for (const [protocol, expected] of [
    ['classic', 30],
    ['consumer', 60],
  ] as const) {
    const run = command(fixture.bootstrap, ['consume', 't', '--group', 'g', '--protocol', protocol])
    await waitUntil('the output', () => run.text().split('\n').length > 30)
    const during = await output(fixture.bootstrap, ['group', 'describe', 'g'])
    assert.match(during, /ottla-cli/)
    assert.match(during, /members: +1\n/)
    const rejected = command(fixture.bootstrap, ['group', 'reset-offsets', 'g', '--all-topics', '--to', 'earliest'])
    assert.equal(await rejected.code, 1)
    assert.match(
      rejected.error(),
      /has 1 member, whose commits would overwrite the new offsets: stop all members first/,
    )
    run.interrupt()
    assert.equal(await run.code, 0, run.error())
    assert.equal(run.text().split('\n').length, 31)
    const after = JSON.parse(await output(fixture.bootstrap, ['group', 'describe', 'g', '--json']))
    assert.equal(after[0].members, 0)
    assert.deepEqual(
      after[0].partitions.map(({ lag }: { lag: number }) => lag),
      [0, 0, 0],
    )
    await fixture.produce(expected, expected + 30)
  }
})

test('consume --group fails if its output cannot be written, and does not commit the unwritten records', async () => {
  await using fixture = await startFixture()
  await fixture.produce(0, 30)
  const run = command(fixture.bootstrap, ['consume', 't', '--group', 'g'])
  await waitUntil('the output', () => run.text().split('\n').length > 30)
  run.fillDisk()
  await fixture.produce(30, 60)
  assert.equal(await run.code, 1)
  assert.match(run.error(), /Cannot write the output: no space left on device/)
  const offsets = await listGroupOffsets(fixture.client, 'g')
  assert.deepEqual(
    offsets.map(({ offset }) => offset),
    [10, 10, 10],
  )
})

test('consume --group --count commits exactly the records that it wrote', async () => {
  await using fixture = await startFixture()
  await fixture.produce(0, 30)
  const lines = async (count: number): Promise<string[]> => {
    const text = await output(fixture.bootstrap, ['consume', 't', '--group', 'g', '--count', String(count)])
    return text.trim().split('\n')
  }
  const first = await lines(17)
  const second = await lines(13)
  assert.equal(new Set([...first, ...second]).size, 30)
})

test('groups can be listed and deleted with their offsets, and an unknown group causes exit code 4', async () => {
  await using fixture = await startFixture()
  await fixture.produce(0, 3)
  await output(fixture.bootstrap, ['consume', 't', '--group', 'g', '--count', '3', '--protocol', 'classic'])
  assert.match(
    await output(fixture.bootstrap, ['group', 'list']),
    /^GROUP +STATE +TYPE +PROTOCOL\ng +Empty +classic +consumer\n$/,
  )
  assert.match(await output(fixture.bootstrap, ['group', 'members', 'g']), /^MEMBER/)
  assert.equal(await output(fixture.bootstrap, ['group', 'delete', 'g']), 'Deleted group g\n')
  for (const args of [
    ['describe', 'g'],
    ['members', 'g'],
    ['delete', 'g'],
  ])
    assert.equal(await command(fixture.bootstrap, ['group', ...args]).code, 4, args.join(' '))
  assert.equal(JSON.parse(await output(fixture.bootstrap, ['group', 'list', '--json'])).length, 0)
})
