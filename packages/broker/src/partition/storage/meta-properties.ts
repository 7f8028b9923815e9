/**
 * Owns the content of `meta.properties` in a log directory: to which cluster and node it belongs, and its id. The form is that of Apache
 * Kafka.
 *
 * While the directory has a journal, the node id is followed by a text. Releases that cannot replay this journal, and Apache Kafka, then
 * take it for the id of another node and reject the directory, with the text in their message. Otherwise they would start without the
 * records that only the journal has, and a later replay would bring back records that they have truncated.
 */

import { decodeText, parseProperties } from '@ottla/base'
import type { Disk } from '@ottla/base/disk'
import { META_PROPERTIES_NAME } from '@ottla/storage'

export const RESERVATION = ' (has a journal: first start the newer version of Ottla again, and stop it with SIGTERM)'
/** Written with journals whose entries have no incarnation. */
const LEGACY_RESERVATION = ' (first start the newer version of Ottla again, and stop it with SIGTERM)'
const NODE_ID_KEYS = ['node.id', 'broker.id']

export interface MetaProperties {
  /** Empty if there is no file. */
  readonly entries: ReadonlyMap<string, string>
  /** Undefined if there is none. */
  readonly nodeId: string | undefined
  /** The text after the node id; empty if any release may use the directory. */
  readonly reservation: string
}

/** Throws DiskError. */
export function readMetaProperties(disk: Disk, directory: string): MetaProperties {
  const path = `${directory}/${META_PROPERTIES_NAME}`
  const text = disk.exists(path) ? decodeText(disk.readFile(path)).text : ''
  const entries = new Map(parseProperties(text).map(({ key, value }) => [key, value]))
  const written = NODE_ID_KEYS.map((key) => entries.get(key)).find((value) => value !== undefined)
  const reservation = [RESERVATION, LEGACY_RESERVATION].find((one) => written?.endsWith(one)) ?? ''
  return { entries, nodeId: written?.slice(0, written.length - reservation.length), reservation }
}

/** The same content, with another text after the node id. */
export function reservedProperties({ entries, nodeId }: MetaProperties, reservation: string): Buffer {
  const value = `${nodeId}${reservation}`
  const lines = Array.from(entries, ([key, old]) => `${key}=${NODE_ID_KEYS.includes(key) ? value : old}`)
  return Buffer.from(`${lines.join('\n')}\n`)
}
