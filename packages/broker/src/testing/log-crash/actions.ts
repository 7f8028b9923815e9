/**
 * The actions that a process may perform in the log crash tests. Each action draws its values from the shared random
 * source, updates the model, and returns a one-line description of its outcome.
 *
 * A log with an injected fault may reject a request. Without an injected fault, a rejection fails the run.
 */
import assert from 'node:assert/strict'
import type { Random } from '@ottla/base'
import { DiskError, type DiskOperation } from '@ottla/base/disk'
import { batchesIn, batchLastOffset } from '@ottla/protocol/records'
import type { ReadLease } from '@ottla/storage'
import { testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { PromiseWaiter } from '../../partition/leader/acknowledgements.ts'
import type { AppendResult } from '../../partition/leader/partition-requests.ts'
import type { Partition } from '../../partition/partition.ts'
import type { EventName } from './events.ts'
import type { LogModel, ModelBatch } from './log-model.ts'
import type { LogProcess } from './log-process.ts'
import { checkTimestamps } from './recovery-checks.ts'

const PRODUCERS = 3
const TIMEOUT_MS = 10_000
const LEASES_MAX = 3
const FAULTY_OPERATIONS: readonly DiskOperation[] = [
  'create',
  'rename',
  'remove',
  'truncate',
  'syncDirectory',
  'open',
  'read',
]
/** The upper bounds of random pauses. The longest pause gives a failed log time to be reopened. */
const WAITS_MS_MAX = [8, 8, 8, 8, 8, 120, 120, 2500]
/** The maximum size of a large value. A batch with such a value still fits into the smallest segment. */
const LARGE_BYTES_MAX = 550
/** The maximum free space that remains when the disk is filled. */
const FREE_BYTES_MAX = 600

interface HeldLease {
  readonly lease: ReadLease
  readonly content: Buffer
}

/** The state that all actions in one process share. */
export interface Scene {
  readonly process: LogProcess
  readonly random: Random
  readonly count: (event: EventName) => void
  /** Which faults have been injected. After a fault, logs may reject requests. */
  readonly faults: { sync: boolean; any: boolean }
  readonly mayFail: boolean
  readonly leases: HeldLease[]
}

export interface Action {
  readonly name: string
  readonly weight: number
  /** Runs the action and returns a short description of the outcome. */
  readonly run: (scene: Scene, model: LogModel) => string | Promise<string>
}

export const ACTIONS: readonly Action[] = [
  { name: 'append', weight: 38, run: append },
  { name: 'append many', weight: 1, run: appendMany },
  { name: 'retry', weight: 4, run: retry },
  { name: 'gap', weight: 2, run: appendWithGap },
  { name: 'read', weight: 10, run: read },
  { name: 'release', weight: 3, run: releaseOne },
  { name: 'turn', weight: 6, run: turn },
  { name: 'settle', weight: 5, run: settle },
  { name: 'wait', weight: 8, run: wait },
  { name: 'sync', weight: 3, run: sync },
  { name: 'roll', weight: 3, run: roll },
  { name: 'timestamps', weight: 3, run: lookUpTimes },
  { name: 'delete records', weight: 4, run: deleteRecords },
  { name: 'checkpoint', weight: 2, run: checkpoint },
  { name: 'elect', weight: 2, run: elect },
  { name: 'configure', weight: 1, run: configure },
  { name: 'recreate', weight: 1, run: recreateTopic },
  { name: 'hold syncs', weight: 2, run: holdSyncs },
  { name: 'fail a write', weight: 1, run: (scene) => fail(scene, 'write') },
  { name: 'fail a sync', weight: 1, run: (scene) => fail(scene, 'sync') },
  { name: 'fail something', weight: 1, run: (scene) => fail(scene, null) },
  { name: 'fill the disk', weight: 1, run: fillDisk },
]

function append(scene: Scene, model: LogModel): string {
  const { random, count } = scene
  const acks = ([-1, -1, 1, 0] as const)[random.below(4)]!
  const producerId = random.below(PRODUCERS + 1) - 1
  const source = newBatch(scene, model, producerId)
  const end = model.logEndOffset
  const result = appendTo(scene, model, { source, acks })
  if (result.kind === 'rejected') {
    assert.equal(result.error, 'KAFKA_STORAGE_ERROR', `${model.name} rejected a valid batch`)
    mayHaveFailed(scene, model)
    count('append refused by a failed log')
    // The log may have failed before or after it appended the batch.
    if (partitionOf(scene, model).logEndOffset > end) model.appended(source, acks)
    return 'rejected'
  }
  assert.equal(result.baseOffset, end, `${model.name}: the batch is appended at the log end offset`)
  const batch = model.appended(source, acks)
  follow(scene, model, batch, result)
  count(acks === -1 ? 'appended, acks=all' : 'appended, acks=1 or 0')
  if (producerId >= 0) count('appended by an idempotent producer')
  return `acks=${acks} [${batch.baseOffset}, ${batch.lastOffset}] ${source.length} B producer ${producerId}`
}

/** Appends enough batches that an index spans more than one sector. */
function appendMany(scene: Scene, model: LogModel): string {
  const count = 50 + scene.random.below(100)
  for (let i = 0; i < count; i++) append(scene, model)
  return `${count} to ${model.logEndOffset}`
}

function newBatch({ random, process }: Scene, model: LogModel, producerId: number): Buffer {
  const isLarge = random.below(15) === 0
  const count = isLarge ? 1 : 1 + random.below(4)
  const valueBytes = random.below(isLarge ? LARGE_BYTES_MAX : 80)
  const codec = random.below(8) === 0 ? 'gzip' : 'none'
  const timestampsMs = Array.from({ length: count }, () => process.time.wallMs() - 2000 + random.below(4000))
  const plain = { count, valueBytes, codec, timestampsMs } as const
  if (producerId < 0) return testBatch(plain)
  const producer = model.producer(producerId)
  const isNewEpoch = random.below(25) === 0 || producer.mustBeginEpoch
  const producerEpoch = producer.epoch + (isNewEpoch ? 1 : 0)
  return testBatch({ ...plain, producerId, producerEpoch, baseSequence: isNewEpoch ? 0 : producer.nextSequence })
}

function appendTo(
  { process }: Scene,
  model: LogModel,
  { source, acks }: { source: Buffer; acks: -1 | 0 | 1 },
): AppendResult & Pick<PromiseWaiter, 'whenAcknowledged'> {
  // Overwrite the buffer after the append, because the broker reuses its read buffer immediately.
  const buffer = Buffer.from(source)
  const waiter = new PromiseWaiter()
  const result = process.find(model).append({ buffer, at: 0, end: buffer.length, acks, timeoutMs: TIMEOUT_MS, waiter })
  buffer.fill(0xaa)
  assert(result.kind !== 'storing', 'The log must store the records itself, because the topic is not diskless')
  return { ...result, whenAcknowledged: waiter.whenAcknowledged }
}

/** Updates the model when the producer gets its response. */
function follow(
  { process, count }: Scene,
  model: LogModel,
  batch: ModelBatch,
  result: { whenAcknowledged: Promise<void> | null },
): void {
  const acknowledged = () => {
    model.acknowledged(batch)
    if (batch.acks !== -1) return
    count('acknowledged, acks=all')
    const { highWatermark } = process.find(model)
    assert.ok(highWatermark > batch.lastOffset, `${model.name}: acknowledged records are below the high watermark`)
  }
  if (result.whenAcknowledged === null) acknowledged()
  else result.whenAcknowledged.then(acknowledged).catch((error: Error) => remember(process, error))
}

/** Records an error from a callback. A failed assertion fails the run, but a rejected batch does not. */
function remember({ failures }: LogProcess, error: Error): void {
  if (error instanceof assert.AssertionError) failures.push(error)
}

function retry(scene: Scene, model: LogModel): string {
  const partition = partitionOf(scene, model)
  const known = [...model.producers.values()].flatMap(({ recent }) => recent)
  const batch = known[scene.random.below(Math.max(1, known.length))]
  if (batch === undefined || batch.baseOffset < partition.logStartOffset) return 'nothing to retry'
  const result = appendTo(scene, model, { source: batch.source, acks: batch.acks })
  if (result.kind === 'rejected') return rejectedByFailure(scene, model, result.error)
  assert.equal(result.baseOffset, batch.baseOffset, `${model.name}: a retry gets the offset of the first attempt`)
  assert.equal(partition.logEndOffset, model.logEndOffset, `${model.name}: a retry is not appended`)
  follow(scene, model, batch, result)
  scene.count('retry answered')
  return `${batch.baseOffset}`
}

function appendWithGap(scene: Scene, model: LogModel): string {
  const partition = partitionOf(scene, model)
  const producerId = scene.random.below(PRODUCERS)
  const { epoch, nextSequence, recent } = model.producer(producerId)
  if ((recent.at(-1)?.baseOffset ?? -1) < partition.logStartOffset) return 'nothing to follow'
  const source = testBatch({ producerId, producerEpoch: epoch, baseSequence: nextSequence + 1 })
  const result = appendTo(scene, model, { source, acks: -1 })
  assert.equal(result.kind, 'rejected', `${model.name}: a sequence gap is rejected`)
  if (result.kind === 'rejected' && result.error === 'KAFKA_STORAGE_ERROR')
    return rejectedByFailure(scene, model, result.error)
  assert.equal(result.kind === 'rejected' && result.error, 'OUT_OF_ORDER_SEQUENCE_NUMBER')
  scene.count('gap refused')
  return 'rejected'
}

async function read(scene: Scene, model: LogModel): Promise<string> {
  const { random, count } = scene
  const partition = partitionOf(scene, model)
  const { logStartOffset: start, highWatermark } = partition
  const offset = start + random.below(Math.max(1, highWatermark - start + 1))
  const maxBytes = 1 + random.below(2000)
  const lease = await orFailed(scene, model, () => partition.reads.read({ offset, maxBytes, minOneBatch: true }))
  if (lease === null) return 'failed'
  // Retention has removed the segment, and the log start offset is about to move past it.
  if (lease.bytes === 0 && offset < partition.log.retainedSegments[0]!.baseOffset) return 'it is being deleted'
  const content = Buffer.concat(lease.parts)
  const bytes = checkRead(model, content, { offset, highWatermark, maxBytes })
  if (scene.leases.length < LEASES_MAX) scene.leases.push({ lease, content })
  else lease.release()
  count('read')
  return `${offset} of ${highWatermark}: ${bytes} B`
}

function checkRead(
  model: LogModel,
  content: Buffer,
  request: { offset: number; highWatermark: number; maxBytes: number },
): number {
  const { offset, highWatermark, maxBytes } = request
  const expected = model.from(offset, highWatermark)
  const found = Array.from(batchesIn(content))
  // Retention may delete segments during the read, but no segment at or after the requested offset.
  assert.equal(
    found.length > 0,
    expected.length > 0,
    `${model.name}: a read at offset ${offset} with high watermark ${highWatermark} must return data if and only if the model has some`,
  )
  for (const [index, batch] of found.entries()) {
    assert.ok(
      expected[index]!.bytes.equals(batch),
      `${model.name}: unexpected content at offset ${offset}, batch ${index}`,
    )
  }
  assert.ok(
    found.length <= 1 || content.length <= maxBytes,
    `${model.name}: a read returned more than ${maxBytes} bytes`,
  )
  const last = found.at(-1)
  assert.ok(
    last === undefined || batchLastOffset(last, 0) < highWatermark,
    `${model.name}: a read returned records above the high watermark`,
  )
  return content.length
}

function releaseOne(scene: Scene): string {
  const held = scene.leases.shift()
  if (held === undefined) return 'nothing'
  releaseLease(held)
  return `${held.content.length} B`
}

/** Releases a lease, after checking that its bytes have not changed while it was held. */
export function releaseLease({ lease, content }: HeldLease): void {
  assert.ok(Buffer.concat(lease.parts).equals(content), 'Leased bytes do not change until they are released')
  lease.release()
}

function turn({ process }: Scene): string {
  process.time.turn()
  return ''
}

async function settle({ process }: Scene): Promise<string> {
  await process.time.settle()
  return ''
}

async function wait({ process, random }: Scene): Promise<string> {
  const ms = random.below(WAITS_MS_MAX[random.below(WAITS_MS_MAX.length)]!)
  await process.run(ms)
  return `${ms} ms`
}

/** Fsyncs the log, which makes every earlier append durable. */
async function sync(scene: Scene, model: LogModel): Promise<string> {
  scene.process.machine.disk.releaseSyncs()
  const { logEndOffset, log } = partitionOf(scene, model)
  const done = await orFailed(scene, model, async () => {
    await log.whenSynced()
    return true
  })
  if (done === null) return 'failed'
  model.durable(logEndOffset)
  scene.count('synced')
  return `to ${logEndOffset}`
}

function roll(scene: Scene, model: LogModel): string {
  const { log } = partitionOf(scene, model)
  const before = log.segmentCount
  return sure(scene, model, () => {
    log.roll()
    if (log.segmentCount > before) scene.count('rolled')
    return `${log.segmentCount} segments`
  })
}

async function lookUpTimes(scene: Scene, model: LogModel): Promise<string> {
  const done = await orFailed(scene, model, async () => {
    await checkTimestamps(scene.process, model, scene.random)
    return true
  })
  if (done !== null) scene.count('looked up by time')
  return done === null ? 'failed' : ''
}

async function deleteRecords(scene: Scene, model: LogModel): Promise<string> {
  const { random, process, count } = scene
  const partition = partitionOf(scene, model)
  const { logStartOffset: from, highWatermark } = partition
  // Usually delete only a few records, so that a later crash can still affect some records.
  const share = random.below(6) === 0 ? 1 : 4
  const offset = from + random.below(Math.floor((highWatermark - from) / share) + 1)
  model.startRequested = Math.max(model.startRequested, offset)
  const segments = partition.log.segmentCount
  process.machine.disk.releaseSyncs()
  const start = await orFailed(scene, model, () => process.partitions.deleteRecords(partition, offset))
  if (start === null) return 'failed'
  assert.ok(start >= offset, `${model.name}: the log start offset ${start} is below the requested offset`)
  model.startSeen(start)
  count('records deleted')
  if (partition.log.segmentCount < segments) count('segments deleted')
  return `below ${start}`
}

/**
 * Starts writing the checkpoints while other actions continue. A fault or the end of the process may interrupt the
 * write.
 */
function checkpoint({ process, count }: Scene): string {
  void process.partitions.health.checkpoint().then(
    () => count('checkpoint written'),
    (error) => assert.ok(error instanceof DiskError, `A checkpoint fails only with a DiskError: ${error}`),
  )
  return ''
}

function elect(scene: Scene, model: LogModel): string {
  model.leaderEpoch++
  scene.process.publish()
  scene.count('leader elected')
  return `epoch ${model.leaderEpoch}`
}

function configure({ process, random }: Scene): string {
  const topic = process.machine.topics[random.below(process.machine.topics.length)]!
  topic.configs = new Map([...topic.configs, ...process.machine.newConfigs()])
  process.publish()
  return topic.name
}

/** Deletes and recreates the topic. Creating the new topic's first files may fail with a disk error. */
async function recreateTopic(scene: Scene, model: LogModel): Promise<string> {
  const { process, random, faults, count } = scene
  // Skip this action after a fault, because a pending fault could prevent the new logs from opening for a long time.
  if (faults.any) return 'not after a fault'
  const { machine } = process
  machine.disk.releaseSyncs()
  const topic = machine.topics.find(({ models }) => models.includes(model))!
  // Wait for the first fsync of each log. Until then, a power failure may leave the log's non-durable records without
  // their topic ID.
  for (const one of topic.models) await process.until(process.find(one).log.whenSynced())
  machine.renew(topic)
  process.publish(topic)
  if (random.below(2) === 0) await process.run(random.below(10))
  const failure = scene.mayFail ? ` after ${fail(scene, 'create')}` : ''
  process.publish()
  assert.ok(await process.allOpened(), `${topic.name} is recreated`)
  for (const one of topic.models) assert.equal(process.find(one).logEndOffset, 0, `${one.name} begins empty`)
  count('topic recreated')
  return `${topic.id}${failure}`
}

function holdSyncs({ process, random, count }: Scene): string {
  if (random.below(2) === 0) process.machine.disk.releaseSyncs()
  else process.machine.disk.holdSyncs()
  count('syncs held or let go')
  return ''
}

function fail(scene: Scene, operation: DiskOperation | null): string {
  if (!scene.mayFail) return 'not in this process'
  const { random, process, faults, count } = scene
  const failing = operation ?? FAULTY_OPERATIONS[random.below(FAULTY_OPERATIONS.length)]!
  const code = ['EIO', 'ENOSPC', 'EMFILE'][random.below(failing === 'open' || failing === 'create' ? 3 : 2)]!
  process.machine.disk.failNext({ operation: failing, code })
  faults.any = true
  faults.sync ||= failing === 'sync'
  count(operation === 'write' ? 'write failed' : operation === 'sync' ? 'sync failed' : 'another operation failed')
  return `${failing} with ${code}`
}

function fillDisk(scene: Scene): string {
  if (!scene.mayFail) return 'not in this process'
  const { random, process, faults, count } = scene
  const { disk } = process.machine
  if (random.below(2) === 0) {
    disk.capacityBytes = Number.MAX_SAFE_INTEGER
    return 'there is space'
  }
  const { totalBytes, usableBytes } = disk.space('/')
  disk.capacityBytes = totalBytes - usableBytes + random.below(FREE_BYTES_MAX)
  faults.any = true
  count('disk filled')
  return 'it is full'
}

function partitionOf({ process }: Scene, model: LogModel): Partition {
  return process.find(model)
}

function rejectedByFailure(scene: Scene, model: LogModel, error: string): string {
  assert.equal(error, 'KAFKA_STORAGE_ERROR', `${model.name} refuses with ${error}`)
  mayHaveFailed(scene, model)
  return 'rejected'
}

/** Returns the result of an operation, or null if it failed because of a fault or the crash. */
async function orFailed<T>(scene: Scene, model: LogModel, run: () => T | Promise<T>): Promise<T | null> {
  try {
    return await scene.process.until(Promise.resolve(run()))
  } catch (error) {
    throwIfWrong(scene, model, error)
    return null
  }
}

function sure(scene: Scene, model: LogModel, run: () => string): string {
  try {
    return run()
  } catch (error) {
    throwIfWrong(scene, model, error)
    return 'failed'
  }
}

function throwIfWrong(scene: Scene, model: LogModel, error: unknown): void {
  const { name } = error as Error
  if (name === 'AssertionError' || name === 'ProcessEnded' || error instanceof TypeError) throw error
  mayHaveFailed(scene, model, error)
}

function mayHaveFailed({ process, faults }: Scene, model: LogModel, error?: unknown): void {
  if (faults.any || process.hasCrashed) return
  throw new assert.AssertionError({
    message: `${model.name} failed although no fault was injected: ${(error as Error)?.stack ?? ''}`,
  })
}
