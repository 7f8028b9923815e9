/**
 * Checks all short histories of a partition, each with all single and double faults: recovery returns every intact
 * record that was not deleted, and reports each loss of which the bucket still holds evidence.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  MANIFEST_NAME,
  type Manifest,
  parseObjectName,
  type RemoteSegment,
  segmentInName,
  writerOf,
} from '@ottla/storage/remote'
import {
  attachedPartition,
  needsRebuild,
  type OffsetRange,
  quarantinedRecords,
  type RecoveredPartition,
  readPartition,
  rebuildManifest,
  recoverPartition,
  unattachedRange,
  verifyPartition,
} from './index.ts'
import { conflictsIn } from './quarantined-objects.ts'
import { type Fault, PartitionModel, STEPS, type Step, TOPIC_PARTITION } from './testing/partition-model.ts'

/** Each history is two uploads, followed by up to this many steps. Each further step takes about ten times as long. */
const STEPS_MAX = 2
/** Longer sequences that have exposed bugs. */
const REGRESSIONS: readonly (readonly Step[])[] = [
  ['interrupted upload', 'election', 'interrupted upload'],
  ['truncate 3', 'upload', 'upload'],
  ['delete 3', 'delete 3', 'restore', 'upload', 'upload'],
  ['delete 3', 'restore', 'upload', 'upload'],
]

interface Outcome {
  readonly model: PartitionModel
  readonly faults: readonly Fault[]
  readonly current: Manifest
  readonly recovered: RecoveredPartition
}

function sequences(lengthMax: number): Step[][] {
  return lengthMax === 0
    ? [[]]
    : [[], ...sequences(lengthMax - 1).flatMap((steps) => STEPS.map((step) => [...steps, step]))]
}

function offsetsOf({ startOffset, endOffset }: OffsetRange): number[] {
  return Array.from({ length: endOffset - startOffset }, (_, at) => startOffset + at)
}

function epochAt(segments: readonly RemoteSegment[], offset: number): number | undefined {
  const segment = segments.find((one) => offsetsOf(one).includes(offset))
  return segment?.epochs.findLast((one) => one.startOffset <= offset)?.epoch
}

/** Whether the bucket shows that the record existed, and that retention has not deleted it. */
function isEvident({ model, faults, current, recovered }: Outcome, offset: number): boolean {
  const ofManifest = faults.find(({ name }) => name === MANIFEST_NAME)
  if (ofManifest === undefined) return true
  const { objects } = recovered.folder
  const remaining = current.segments.filter(({ name }) => objects.has(name))
  if (!remaining.some((one) => one.startOffset <= offset)) return false
  const stale = model.versions[ofManifest.version ?? -1]?.manifest.segments ?? []
  const quarantines = [...objects.keys()].filter((name) => name.endsWith('.quarantine'))
  const latest = quarantines.sort((left, right) => writerOf(left) - writerOf(right)).at(-1)
  return (
    remaining.some((one) => one.endOffset > offset) ||
    epochAt(stale, offset) === model.log[offset] ||
    // A quarantine object is no evidence of the records that its writer has appended at reused offsets.
    (latest !== undefined && parseObjectName(latest)!.firstOffset > offset && model.log[offset] !== writerOf(latest))
  )
}

async function checkRecords(outcome: Outcome): Promise<void> {
  const { model, faults, current, recovered } = outcome
  const reported = [...recovered.lost, ...recovered.corrupt.map((name) => segmentInName(name)!)].flatMap(offsetsOf)
  const listed = recovered.folder.manifest?.segments ?? []
  let needsRepair = false
  for (const segment of current.segments) {
    const isIntact = !faults.some(({ name }) => name === segment.name)
    for (const offset of offsetsOf(segment).filter((one) => isEvident(outcome, one))) {
      const isReturned = epochAt(recovered.segments, offset) === model.log[offset]
      assert.ok(isReturned || !isIntact, `Intact offset ${offset} is not returned`)
      assert.ok(isReturned || reported.includes(offset), `The loss of offset ${offset} is not reported`)
      needsRepair ||= !isReturned || epochAt(listed, offset) !== model.log[offset]
    }
  }
  const { findings } = await verifyPartition(model.access, { ...TOPIC_PARTITION, deep: false })
  const fails = findings.some(({ kind }) => kind !== 'quarantined')
  assert.ok(fails || !needsRepair, 'Verification succeeds')
}

/** A current manifest rules out false alarms, and deleted records. */
function checkPrecision({ faults, current, recovered }: Outcome): void {
  if (faults.some(({ name }) => name === MANIFEST_NAME)) return
  assert.ok(recovered.startOffset >= current.startOffset, 'Deleted records reappear')
  if (faults.every(({ name }) => name.endsWith('.chapter')))
    assert.ok(recovered.lost.length === 0, 'A loss is reported without cause')
}

/** A second attach must fail if the source has a record that the first one did not copy. */
function checkSecondAttach(first: RecoveredPartition, source: RecoveredPartition): void {
  const isComplete = source.segments
    .flatMap(offsetsOf)
    .every((offset) => epochAt(first.segments, offset) === epochAt(source.segments, offset))
  assert.ok(isComplete || unattachedRange(source, attachedPartition(first)) !== null, 'A second attach succeeds')
  assert.ok(unattachedRange(first, attachedPartition(first)) === null, 'A second attach fails without cause')
}

async function checkRestore({ model: { access }, faults, recovered: { folder } }: Outcome): Promise<void> {
  for (const [name, segments] of await conflictsIn(access, folder)) {
    const intact = segments.filter(
      (one) => folder.objects.has(one.name) && !faults.some((fault) => fault.name === one.name),
    )
    if (intact.length === 0) continue
    const restored = await quarantinedRecords(access, { folder, names: [name] })
    assert.deepEqual(restored.segments, intact, 'The restore omits records')
    const lost = segments.filter((one) => !intact.includes(one))
    assert.deepEqual(restored.lost.flatMap(offsetsOf), lost.flatMap(offsetsOf), 'The restore hides a loss')
  }
}

async function recover({ access }: PartitionModel): Promise<RecoveredPartition> {
  return await recoverPartition(access, await readPartition(access, TOPIC_PARTITION))
}

async function checkRebuild({ model, recovered }: Outcome): Promise<void> {
  if (needsRebuild(recovered)) await rebuildManifest(model.access, recovered)
  const again = await recover(model)
  assert.ok(!needsRebuild(again), 'A second rebuild is needed')
  for (const offset of recovered.segments.flatMap(offsetsOf))
    assert.ok(
      epochAt(again.segments, offset) === epochAt(recovered.segments, offset),
      `The rebuild omits offset ${offset}`,
    )
}

async function* violationsOf(steps: readonly Step[], segmentsPerPage: number): AsyncGenerator<string> {
  const model = new PartitionModel(segmentsPerPage)
  const earlier: RecoveredPartition[] = []
  for (const step of steps) {
    if (!(await model.apply(step))) return
    earlier.push(await recover(model))
  }
  for await (const faults of model.faults()) {
    try {
      const recovered = await recover(model)
      const outcome = { model, faults, current: model.versions.at(-1)!.manifest, recovered }
      await checkRecords(outcome)
      checkPrecision(outcome)
      for (const first of faults.length === 0 ? earlier : [recovered]) checkSecondAttach(first, earlier.at(-1)!)
      await checkRestore(outcome)
      await checkRebuild(outcome)
    } catch (error) {
      yield `${(error as Error).message}: ${steps.join(', ')}: ${faults.map((one) => Object.values(one).join(' ')).join(', ')}`
    }
  }
}

for (const segmentsPerPage of [Number.POSITIVE_INFINITY, 1]) {
  test(`recovery returns intact records and reports evident losses, ${segmentsPerPage === 1 ? 'with' : 'without'} manifest pages`, async () => {
    for (const rest of [...sequences(STEPS_MAX), ...REGRESSIONS]) {
      const steps: Step[] = ['upload', 'upload', ...rest]
      for await (const violation of violationsOf(steps, segmentsPerPage)) assert.fail(violation)
    }
  })
}
