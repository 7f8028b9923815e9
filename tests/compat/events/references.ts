/** Decides with which recordings an event is compared, and reads from them what a cell may expect. */
import { CLIENTS, type TestedClient } from './clients.ts'
import { PARTITIONS } from './cluster.ts'
import { type ClusterEvent, clientsIn } from './events.ts'
import { Recording, type RecordingName } from './recording.ts'
import { BURST_RECORDS } from './trial.ts'
import type { Evidence, Reference } from './verdict.ts'

/** What a client moves before the event, or in the check after it. Neither depends on the machine's speed. */
const ACKNOWLEDGED_MIN = { sender: BURST_RECORDS, reader: PARTITIONS }

const RECORDINGS: Record<RecordingName, Recording> = {
  kafka: new Recording('kafka'),
  release: new Recording('release'),
  baseline: new Recording('baseline'),
  disks: new Recording('disks'),
}

/**
 * The systems on which an event is recorded. Kafka is no reference for a disk, because it does not wait for fsyncs. The
 * setting of a demotion came with the baseline.
 */
export function recordingsOf({ disk }: ClusterEvent): RecordingName[] {
  if (disk === undefined) return ['kafka', 'baseline', 'release']
  return disk.isDemoted ? ['baseline', 'release'] : ['disks']
}

export function evidenceOf(event: ClusterEvent, client: TestedClient): Evidence {
  const read = (name: RecordingName, eventName = event.name): Reference => {
    const outcomeOf = (one: TestedClient) => RECORDINGS[name].get({ event: eventName, client: one.name })
    const row = clientsIn(event, CLIENTS).map((one) => ({ races: one.races, outcome: outcomeOf(one) }))
    return { outcome: outcomeOf(client), row }
  }
  const { disk } = event
  const ofClient = { races: client.races, acknowledgedMin: ACKNOWLEDGED_MIN[client.role] }
  if (disk?.isDemoted === false) return { ...ofClient, references: [read('disks')] }
  const lastRelease = read('release')
  if (disk === undefined) return { ...ofClient, references: [read('kafka'), read('baseline')], lastRelease }
  return { ...ofClient, references: [read('disks', disk.fault)], demotion: read('baseline'), lastRelease }
}
