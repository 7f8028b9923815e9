/**
 * Owns the empty file `<id>.incarnation` in a partition's directory. The id is random, and identifies the log until the
 * log is truncated or compacted. A journal entry is replayed only into a directory that contains the file with the
 * entry's id.
 *
 * Crash rule: the file is durable before the first journal entry with its id. It is removed only when all those entries
 * are durable in the segments, and its removal is durable before the log is truncated or compacted. A replay therefore
 * never restores a removed batch, and never writes into another log of the same name.
 */
import type { Random } from '@ottla/base'
import { crc32c } from '@ottla/protocol/records'

const SUFFIX = '.incarnation'
const ID_BYTES = 8

/**
 * Creates an incarnation id. Its prefix is a checksum of the log directory's path, which identifies the journal that
 * the log uses.
 */
export function newIncarnation(random: Random, logDirectory: string): string {
  return `${originOf(logDirectory)}${random.bytes(ID_BYTES).toString('hex')}`
}

/** Returns false if the log was moved from another log directory. */
export function isIncarnationOf(id: string, logDirectory: string): boolean {
  return id.startsWith(originOf(logDirectory))
}

function originOf(logDirectory: string): string {
  return `${crc32c(Buffer.from(logDirectory)).toString(36)}-`
}

export function incarnationPath(directory: string, id: string): string {
  return `${directory}/${id}${SUFFIX}`
}

/**
 * Returns the incarnation ids found in the file names of a partition. There are two while a new id replaces the old id.
 */
export function incarnationsIn(names: readonly string[]): string[] {
  return names.filter((name) => name.endsWith(SUFFIX)).map((name) => name.slice(0, -SUFFIX.length))
}
