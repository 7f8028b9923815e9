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
  disks: new Recording('disks'),
}

/**
 * The systems on which an event is recorded. Kafka is no reference for a disk, because it does not wait for fsyncs. Only
 * the last release has the setting of a demotion.
 */
export function recordingsOf({ disk }: ClusterEvent): RecordingName[] {
  if (disk === undefined) return ['kafka', 'release']
  return disk.isDemoted ? ['release'] : ['disks']
}

export function evidenceOf(event: ClusterEvent, client: TestedClient): Evidence {
  const read = (name: RecordingName, eventName: string): Reference => {
    const outcomeOf = (one: TestedClient) => RECORDINGS[name].get({ event: eventName, client: one.name })
    const row = clientsIn(event, CLIENTS).map((one) => ({ races: one.races, outcome: outcomeOf(one) }))
    return { outcome: outcomeOf(client), row }
  }
  const recorded = recordingsOf(event).map((name) => read(name, event.name))
  const ofClient = { races: client.races, acknowledgedMin: ACKNOWLEDGED_MIN[client.role] }
  if (!event.disk?.isDemoted) return { ...ofClient, references: recorded }
  return { ...ofClient, references: [read('disks', event.disk.fault)], demotion: recorded[0]! }
}
