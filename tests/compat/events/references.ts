/** Decides with which recordings an event is compared, and reads from them what a cell may expect. */
import { CLIENTS, type TestedClient } from './clients.ts'
import { type ClusterEvent, clientsIn } from './events.ts'
import { Recording, type RecordingName } from './recording.ts'
import type { Evidence, Reference } from './verdict.ts'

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
    const recording = new Recording(name)
    const outcomeOf = (one: TestedClient) => recording.get({ event: eventName, client: one.name })
    const row = clientsIn(event, CLIENTS).map((one) => ({ races: one.races, outcome: outcomeOf(one) }))
    return { outcome: outcomeOf(client), row }
  }
  const recorded = recordingsOf(event).map((name) => read(name, event.name))
  if (!event.disk?.isDemoted) return { races: client.races, references: recorded }
  return { races: client.races, references: [read('disks', event.disk.fault)], demotion: recorded[0]! }
}
