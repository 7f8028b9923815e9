/**
 * Manages the content of a log directory's `meta.properties`: its cluster, node and directory ids, in Apache Kafka's
 * format.
 *
 * While the directory has a journal, a text suffix is appended to the node id. Apache Kafka, and releases that cannot
 * replay this journal, then see the id of another node and reject the directory, showing the suffix in their error
 * message. Otherwise these versions would start without the records that exist only in the journal, and a later replay
 * would restore records that they have truncated.
 */

import { decodeAscii, parseProperties } from '@ottla/base'
import type { Disk } from '@ottla/base/disk'
import { META_PROPERTIES_NAME } from '@ottla/storage'
import { FIRST_JOURNAL_RESERVATION } from '../../legacy/first-journal.ts'

export const RESERVATION = ' (has a journal: first start the newer version of Ottla again, and stop it with SIGTERM)'
const NODE_ID_KEYS = ['node.id', 'broker.id']
/** Java starts the file with an empty comment and the date. Ottla writes no comments. */
const JAVA_HEADER = /^#\r?\n#\w{3} \w{3} \d\d /

export interface MetaProperties {
  /** The properties in the file; empty if the file does not exist. */
  readonly entries: ReadonlyMap<string, string>
  /** The node id; undefined if the file has none. */
  readonly nodeId: string | undefined
  /** The suffix of the node id; empty if any release may use the directory. */
  readonly reservation: string
  /** Whether Apache Kafka has written the file. */
  readonly isOfKafka: boolean
}

/** Throws DiskError. */
export function readMetaProperties(disk: Disk, directory: string): MetaProperties {
  const path = `${directory}/${META_PROPERTIES_NAME}`
  const text = disk.exists(path) ? decodeAscii(disk.readFile(path)) : ''
  const entries = new Map(parseProperties(text).map(({ key, value }) => [key, value]))
  const written = NODE_ID_KEYS.map((key) => entries.get(key)).find((value) => value !== undefined)
  const reservation = [RESERVATION, FIRST_JOURNAL_RESERVATION].find((one) => written?.endsWith(one)) ?? ''
  const nodeId = written?.slice(0, written.length - reservation.length)
  return { entries, nodeId, reservation, isOfKafka: JAVA_HEADER.test(text) }
}

/** Returns the same content with a different node id suffix. */
export function reservedProperties({ entries, nodeId }: MetaProperties, reservation: string): Buffer {
  const value = `${nodeId}${reservation}`
  const lines = Array.from(entries, ([key, old]) => `${key}=${NODE_ID_KEYS.includes(key) ? value : old}`)
  return Buffer.from(`${lines.join('\n')}\n`)
}
