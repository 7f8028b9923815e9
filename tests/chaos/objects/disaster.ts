/**
 * The procedure of docs/operate/recover-from-bucket.md, with real processes: a cluster receives transactional records
 * in tiered and diskless topics, and loses all its disks and metadata. A new cluster attaches the topics with the
 * `ottla` command.
 */
import assert from 'node:assert/strict'
import { deferred } from '@ottla/base'
import { systemTimers } from '@ottla/base/time'
import { type Client, openClient } from '@ottla/client'
import {
  createPartitions,
  createTopics,
  deleteTopics,
  describeConfigs,
  describeTopics,
  incrementalAlterConfigs,
  listOffsets,
  listTopics,
} from '@ottla/client/admin'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { BrokerProcess } from '../../support/broker-process.ts'
import { ottlaAt } from '../../support/ottla-command.ts'
import { OTTLA, run } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'

export interface DisasterCluster extends AsyncDisposable {
  readonly bootstrap: string
}

export interface DisasterOptions {
  /** The value of the `object.store` setting. */
  readonly store: string
  readonly replicas: number
  /**
   * The time at which the cluster is lost: after the documented recovery point objective, or as soon as all uploads are
   * complete.
   */
  readonly lostAfter: 'stated time' | 'uploads'
  /**
   * Starts a cluster with `name=value` settings. Disposing it kills the brokers, and removes their disks and metadata.
   */
  start(settings: readonly string[]): Promise<DisasterCluster>
  /** Returns the records visible with read_committed, as `offset label`. A label is the first word of a value. */
  read(bootstrap: string, place: { readonly topic: string; readonly partition: number }): Promise<string[]>
  print(text: string): void
}

const MERGE_MS = 1500
const TASK_MS = 500
/** The recovery point objective that the manual guarantees without open transactions. */
const STATED_MS = MERGE_MS + 4 * TASK_MS
const TIERED = { 'remote.storage.enable': 'true', 'segment.bytes': '1048576', 'local.retention.bytes': '1' }
const DISKLESS = { 'remote.storage.enable': 'true', 'diskless.enable': 'true' }
/** Each record of this size rolls a segment of the tiered topic. */
const LARGE_BYTES = 600_000
const PLACES = ['tiered', 'diskless'].flatMap((topic) => [0, 1].map((partition) => ({ topic, partition })))

/** The committed records as `DisasterOptions.read` returns them, keyed by `topic-partition`. */
type Ledger = Map<string, string[]>

/** Runs the procedure with a standalone broker. `store` is the value of `object.store`. */
export async function recoverOneBroker(store: string): Promise<void> {
  using directory = new TempDirectory('disaster')
  let clusters = 0
  await recoverFromDisaster({
    store,
    replicas: 1,
    lostAfter: 'uploads',
    start(settings) {
      const args = settings.flatMap((setting) => ['--set', setting])
      return BrokerProcess.start({ dataDir: directory.of(`data-${++clusters}`), args })
    },
    async read(bootstrap, place) {
      await using client = await openClient({ bootstrap })
      const assignments = [{ ...place, from: 'beginning', until: 'end' }] as const
      await using consumer = await AssignedConsumer.open(client, { assignments, isolation: 'read_committed' })
      const lines: string[] = []
      await consumer.forEach(({ offset, value }) => void lines.push(`${offset} ${`${value}`.trimEnd()}`))
      return lines
    },
    print: () => {},
  })
}

export async function recoverFromDisaster(options: DisasterOptions): Promise<void> {
  const { store, start, read, print } = options
  const settings = [
    'remote.log.storage.system.enable=true',
    `object.store=${store}`,
    `remote.log.manager.task.interval.ms=${TASK_MS}`,
    `diskless.merge.interval.ms=${MERGE_MS}`,
    'diskless.upload.interval.ms=10',
    'log.retention.check.interval.ms=500',
    'log.initial.task.delay.ms=100',
    'transaction.state.log.num.partitions=1',
  ]
  const { ledger, tieredEnds } = await loseCluster(await start([...settings, 'log.retention.ms=-1']), options)
  const ottla = async (...args: string[]): Promise<string> => {
    const { exitCode, output, errors } = await run(OTTLA, args)
    print(`$ ottla ${args.join(' ')}\n${output}${errors}`)
    assert.equal(exitCode, 0, `${output}${errors}`)
    return `${output}`
  }
  await ottla('bucket', 'verify', store, '--deep')
  // The new cluster would delete the records if it applied this default retention to them.
  await using cluster = await start([...settings, 'log.retention.ms=1'])
  const attach = ['bucket', 'attach', store, '--bootstrap', cluster.bootstrap]
  await ottla(...attach)
  assert.match(await ottla(...attach), /tiered: already attached/)
  await using client = await openClient({ bootstrap: cluster.bootstrap })
  await checkTopics(client, options)
  await using producer = new Producer(client, { transactionalId: 'committing' })
  for (const { topic, partition } of PLACES) {
    const endOffset = topic === 'tiered' ? tieredEnds[partition]! : Number.POSITIVE_INFINITY
    const expected = ledger.get(`${topic}-${partition}`)!.filter((line) => Number.parseInt(line, 10) < endOffset)
    assert.ok(expected.length > 2)
    assert.deepEqual(await read(cluster.bootstrap, { topic, partition }), expected)
    const { offset } = await producer.transaction((one) => one.send(topic, { partition, value: 'new' }))
    await waitUntil('the new record', async () => {
      const all = await read(cluster.bootstrap, { topic, partition })
      return `${all}` === `${[...expected, `${offset} new`]}` ? { found: true } : { missing: `${all}` }
    })
    print(
      `${topic}-${partition}: all ${expected.length} committed records at their offsets, and a new one at ${offset}`,
    )
  }
  await ottla('bucket', 'verify', store, '--deep')
}

/** `tieredEnds` is the first offset that was not uploaded, for each partition of the tiered topic. */
async function loseCluster(
  started: DisasterCluster,
  { replicas: replicationFactor, lostAfter, store }: DisasterOptions,
) {
  await using cluster = started
  await using client = await openClient({ bootstrap: cluster.bootstrap })
  const create = async (name: string, configs: Record<string, string>): Promise<void> => {
    assert.equal((await createTopics(client, [{ name, partitions: 2, replicationFactor, configs }]))[0]!.error, null)
  }
  for (const name of ['tiered', 'deleted', 'recreated']) await create(name, TIERED)
  await create('diskless', DISKLESS)
  await using plain = new Producer(client)
  for (const topic of ['deleted', 'recreated', 'deleted', 'recreated']) {
    await plain.send(topic, { partition: 0, value: Buffer.alloc(LARGE_BYTES) })
  }
  const ledger = await fill(client, plain)
  await deleteTopics(client, ['deleted', 'recreated'])
  await create('recreated', DISKLESS)
  await createPartitions(client, [{ name: 'tiered', total: 3 }])
  const changes = [{ name: 'max.message.bytes', operation: 'set', value: '2000000' }] as const
  await incrementalAlterConfigs(client, [{ resource: { type: 'topic', name: 'tiered' }, changes }])
  await (lostAfter === 'uploads' ? untilUploaded(client, { store, ledger }) : systemTimers.sleep(STATED_MS))
  const copied = await listOffsets(
    client,
    [0, 1].map((partition) => ({ topic: 'tiered', partition, at: 'last-copied' }) as const),
  )
  // These transactions are still open when the cluster is lost.
  const open = new Producer(client, { transactionalId: 'open' })
  const sent = deferred<void>()
  const sendOpen: Parameters<Producer['transaction']>[0] = async (transaction) => {
    for (const { topic, partition } of PLACES) await transaction.send(topic, { partition, value: 'open' })
    sent.resolve()
    await deferred<void>().promise
  }
  open.transaction(sendOpen).catch(sent.reject)
  await sent.promise
  await plain.close()
  await cluster[Symbol.asyncDispose]()
  await open.discard()
  return { ledger, tieredEnds: copied.map(({ offset }) => offset + 1) }
}

async function untilUploaded(client: Client, { store, ledger }: { store: string; ledger: Ledger }): Promise<void> {
  await waitUntil('the uploads', async () => {
    const copied = await listOffsets(
      client,
      PLACES.map((place) => ({ ...place, at: 'last-copied' }) as const),
    )
    const lagging = copied.find(({ topic, partition, offset }) => {
      const last = Number.parseInt(ledger.get(`${topic}-${partition}`)!.at(-1)!, 10)
      // The last record is the first in the active segment of the tiered topic.
      return offset < (topic === 'tiered' ? last - 1 : last)
    })
    if (lagging !== undefined) return { missing: JSON.stringify(lagging) }
    const listed = await ottlaAt(null)(['bucket', 'list', store, '--json'])
    // The descriptor of the recreated topic is written after the descriptors of the deleted topics.
    const isDescribed = listed.includes('"max.message.bytes"') && listed.split('"diskless.enable"').length === 3
    // A topic that was deleted before its descriptor was written is listed without a name until the controller has
    // deleted its objects.
    const areNamed = (JSON.parse(listed) as { name: string | null }[]).every(({ name }) => name !== null)
    return isDescribed && areNamed ? { found: true } : { missing: listed }
  })
}

/**
 * Writes the test records. The last two transactions overlap, and end in the tiered topic's active segment, which is
 * never uploaded.
 */
async function fill(client: Client, plain: Producer): Promise<Ledger> {
  const ledger: Ledger = new Map(PLACES.map(({ topic, partition }) => [`${topic}-${partition}`, []]))
  const send = async (to: Pick<Producer, 'send'>, label: string, bytes = 100): Promise<void> => {
    const sendTo = async ({ topic, partition }: (typeof PLACES)[number]): Promise<void> => {
      const { offset } = await to.send(topic, { partition, value: label.padEnd(bytes) })
      if (!label.startsWith('aborted')) ledger.get(`${topic}-${partition}`)!.push(`${offset} ${label}`)
    }
    await Promise.all(PLACES.map(sendTo))
  }
  await using committing = new Producer(client, { transactionalId: 'committing' })
  await using aborting = new Producer(client, { transactionalId: 'aborting' })
  const abort = new Error('Aborted on purpose')
  for (let round = 0; round < 3; round++) {
    await committing.transaction(async (committed) => {
      await send(committed, `committed-${round}`)
      const aborted = aborting.transaction(async (transaction) => {
        await send(transaction, `aborted-${round}`)
        await send(plain, `plain-${round}a`, LARGE_BYTES)
        await send(plain, `plain-${round}b`, LARGE_BYTES)
        throw abort
      })
      await assert.rejects(aborted, abort)
    })
  }
  return ledger
}

async function checkTopics(client: Client, { replicas }: DisasterOptions): Promise<void> {
  const names = ['diskless', 'recreated', 'tiered']
  assert.deepEqual(
    (await listTopics(client))
      .map(({ name }) => name)
      .filter((name) => !name.startsWith('__'))
      .sort(),
    names,
  )
  const described = await describeTopics(client, names)
  const shapes = described.map(
    ({ name, partitions }) => `${name} ${partitions.length} ${partitions[0]!.replicas.length}`,
  )
  assert.deepEqual(shapes.sort(), [`diskless 2 ${replicas}`, `recreated 2 ${replicas}`, `tiered 3 ${replicas}`])
  const own = async (name: string) => {
    const [{ entries } = { entries: [] }] = await describeConfigs(client, [{ type: 'topic', name }])
    return Object.fromEntries(entries.filter(({ source }) => source === 'topic').map((one) => [one.name, one.value]))
  }
  assert.deepEqual(await own('tiered'), { ...TIERED, 'max.message.bytes': '2000000', 'retention.ms': '-1' })
  assert.deepEqual(await own('recreated'), { ...DISKLESS, 'retention.ms': '-1' })
  const [end] = await listOffsets(client, [{ topic: 'recreated', partition: 0, at: 'end' }])
  assert.equal(end!.offset, 0)
}
