/**
 * Owns the `.ottla_logs` file of a log directory: the summaries of its logs (log-summary.ts), written at a clean
 * shutdown and read at the next startup. Apache Kafka ignores it.
 *
 * Text: the first line is `ottla-logs 1 ` and the CRC-32C of all bytes after that line, in hexadecimal. Each further
 * line is JSON: first the stamps of the directory's checkpoints, `{"<name>":"<size> <changed, ns>"}`, then one
 * `{name, topicId, summary, stamp}` per log.
 *
 * Validity: the checksum matches, and the checkpoints have not changed (another broker that used the directory would
 * have written them). Each log is also validated by its own stamp. Crash rule: the file is written before the clean
 * shutdown marker, and removed together with it before any other write. Without the marker the file is ignored. On any
 * mismatch, the log is opened from its files.
 */
import type { BlockingDisk, Disk } from '@ottla/base/disk'
import { crc32c } from '@ottla/protocol/records'
import { HIGH_WATERMARK_NAME, LOG_START_NAME, RECOVERY_POINT_NAME } from '../files/checkpoint-file.ts'
import { LOG_SUMMARIES_NAME } from '../files/file-names.ts'
import type { LogStamp, LogSummary } from './log-summary.ts'

const TITLE = 'ottla-logs 1 '
const CHECKPOINTS = [RECOVERY_POINT_NAME, LOG_START_NAME, HIGH_WATERMARK_NAME]

export interface RememberedLog {
  /** The name of the log's directory. */
  readonly name: string
  readonly topicId: string
  readonly summary: LogSummary
  readonly stamp: LogStamp
}

/** Returns the summaries by directory name, or an empty map if the file is missing or invalid. Throws DiskError. */
export function readLogSummaries(disk: Disk, logDirectory: string): Map<string, RememberedLog> {
  const path = `${logDirectory}/${LOG_SUMMARIES_NAME}`
  const none = new Map<string, RememberedLog>()
  if (!disk.exists(path)) return none
  const bytes = disk.readFile(path)
  const bodyAt = bytes.indexOf('\n') + 1
  if (bodyAt === 0 || bytes.toString('latin1', 0, bodyAt) !== titleOf(bytes.subarray(bodyAt))) return none
  const [checkpoints, ...logs] = bytes.toString('utf8', bodyAt).trimEnd().split('\n')
  if (checkpoints !== checkpointStamps(disk, logDirectory)) return none
  return new Map(logs.map((line) => JSON.parse(line) as RememberedLog).map((log) => [log.name, log]))
}

/** The file is durable on return. Called after the last change to the checkpoints. Throws DiskError. */
export function writeLogSummaries(disk: BlockingDisk, logDirectory: string, logs: Iterable<RememberedLog>): void {
  const lines = [checkpointStamps(disk, logDirectory), ...Array.from(logs, (log) => JSON.stringify(log))]
  const body = Buffer.from(`${lines.join('\n')}\n`)
  const content = Buffer.concat([Buffer.from(titleOf(body)), body])
  disk.replaceFile(`${logDirectory}/${LOG_SUMMARIES_NAME}`, content)
}

function titleOf(body: Buffer): string {
  return `${TITLE}${crc32c(body).toString(16)}\n`
}

function checkpointStamps(disk: Disk, logDirectory: string): string {
  const stamps = CHECKPOINTS.map((name) => [name, stampOfFile(disk, `${logDirectory}/${name}`)])
  return JSON.stringify(Object.fromEntries(stamps))
}

function stampOfFile(disk: Disk, path: string): string {
  const stat = disk.stat(path)
  return stat === null ? '' : `${stat.size} ${stat.modifiedNs}`
}
