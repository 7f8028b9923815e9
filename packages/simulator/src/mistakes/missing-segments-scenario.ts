/**
 * An operator frees space on a stopped or crashed broker by deleting the files of its oldest segments. No replica may
 * lose a record (mistake-run.ts), even when that broker leads again. A topic whose retention has deleted segments just
 * before the crash must not be taken for such a log.
 */
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { fileNamesIn, segmentOffsetsIn } from '@ottla/storage'
import { DATA_DIRECTORY, SECOND_DIRECTORY } from '../machine.ts'
import type { Scenario } from '../search/scenario.ts'
import { LOCAL, MistakeRun, TIERED } from './mistake-run.ts'

const EXPIRING = 'expiring'
const EXPIRING_CONFIGS = { 'internal.segment.bytes': '1000', 'retention.bytes': '1000', 'file.delete.delay.ms': '0' }
const EXPIRING_RECORDS = 8

export const MISSING_SEGMENTS_SCENARIO: Scenario = {
  name: 'missing-segments',
  summary: 'an operator deletes the oldest segments of one replica while its broker is down',
  faultsMs: 3_000,
  expected: [],
  knownFaults: [],
  run: async (trial) => {
    const run = await MistakeRun.start(trial, { isStandalone: false, configs: {} })
    const { cluster, id } = run
    await fillExpiring(run)
    await run.passUntil(() => segmentsOf(run, `${LOCAL}-0`).offsets.length > 2)
    await run.pass(trial.faultsMs / 2)
    // All brokers may be down, so that the damaged replica is a candidate in the next election.
    const others = trial.has('all-brokers-crash', 3) ? cluster.ids.filter((other) => other !== id) : []
    for (const other of others) cluster.crashBroker(other, { power: false })
    if (others.length > 0) cluster.crashBroker(id, { power: false })
    await run.stop()
    for (const name of [`${LOCAL}-0`, `${LOCAL}-1`, `${TIERED}-0`]) removeOldest(run, name)
    await run.restart()
    for (const other of others) await cluster.startBroker(other)
    const leads = (): boolean => cluster.image.topicsByName.get(LOCAL)!.partitions[0]!.leader === id
    const stranded = (await run.passUntil(leads)) ? [] : [`no leader: broker ${id} never leads again`]
    await run.pass(trial.faultsMs / 2)
    const mistaken = cluster.ids
      .flatMap((one) => cluster.logger(one).lines)
      .some(({ fields }) => fields['event'] === 'log.open-failed' && fields['name'] === `${EXPIRING}-0`)
    return [...(await run.finish()), ...stranded, ...(mistaken ? ['false alarm: retention was taken for a loss'] : [])]
  },
}

async function fillExpiring({ cluster, client }: MistakeRun): Promise<void> {
  const { time, ids } = cluster
  await time.until(createTopics(client, [{ name: EXPIRING, assignments: [[...ids]], configs: EXPIRING_CONFIGS }]))
  const producer = new Producer(client)
  for (let sent = 0; sent < EXPIRING_RECORDS; sent++)
    await time.until(producer.send(EXPIRING, { value: 'x'.repeat(600) }))
  await time.until(producer.close())
}

function segmentsOf({ cluster, id }: MistakeRun, partition: string) {
  const disk = cluster.disk(id)
  const path = [DATA_DIRECTORY, SECOND_DIRECTORY].map((one) => `${one}/${partition}`).find((one) => disk.exists(one))!
  const names = fileNamesIn(disk, path)
  return { disk, path, names, offsets: segmentOffsetsIn(names) }
}

/** Removes all files of some of the oldest segments, but never those of the newest. */
function removeOldest(run: MistakeRun, partition: string): void {
  const { disk, path, names, offsets } = segmentsOf(run, partition)
  if (offsets.length < 2) return
  const firstKept = offsets[1 + run.trial.random(`removed from ${partition}`).below(offsets.length - 1)]!
  run.trial.log(`the operator removes the segments of ${partition} below offset ${firstKept}`)
  for (const name of names)
    if (/^\d{20}\./.test(name) && Number.parseInt(name, 10) < firstKept) disk.remove(`${path}/${name}`)
}
