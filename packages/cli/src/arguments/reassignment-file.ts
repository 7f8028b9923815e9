/** Parses reassignment plans in the format of kafka-reassign-partitions. */
import { decodeText, errorMessageOf } from '@ottla/base'
import { UsageError } from './arguments.ts'

export interface PlannedReplicas {
  readonly topic: string
  readonly partition: number
  /** The broker ids of the replicas, with the preferred leader first. */
  readonly replicas: readonly number[]
}

const VERSION = 1

/** Parses a plan. If it is invalid, throws a UsageError that names the file and the row. */
export function parseReassignment(bytes: Buffer, path: string): PlannedReplicas[] {
  const { version, partitions } = parsed(bytes, path)
  if (version !== undefined && version !== VERSION)
    throw new UsageError(`Cannot read ${path}: version ${JSON.stringify(version)} is unknown, expected ${VERSION}`)
  if (!Array.isArray(partitions) || partitions.length === 0)
    throw new UsageError(`Cannot read ${path}: the "partitions" field is missing or empty`)
  const rows = partitions.map((row: unknown, index) => {
    if (isPlanned(row)) return { topic: row.topic, partition: row.partition, replicas: row.replicas }
    const form = '{"topic": "orders", "partition": 0, "replicas": [1, 2]}'
    throw new UsageError(`Cannot read ${path}: row ${index + 1} of "partitions" does not have the form ${form}`)
  })
  const seen = new Set<string>()
  for (const { topic, partition, replicas } of rows) {
    const subject = `partition ${partition} of "${topic}"`
    if (seen.has(subject)) throw new UsageError(`Cannot use ${path}: it lists ${subject} twice`)
    seen.add(subject)
    const twice = replicas.find((id, at) => replicas.indexOf(id) !== at)
    if (twice !== undefined) throw new UsageError(`Cannot use ${path}: ${subject} lists broker ${twice} twice`)
  }
  return rows
}

function parsed(bytes: Buffer, path: string): { version?: unknown; partitions?: unknown } {
  const text = decodeText(bytes, path)
  try {
    const value: unknown = JSON.parse(text)
    if (typeof value === 'object' && value !== null) return value
  } catch (error) {
    const reason = errorMessageOf(error)
    throw new UsageError(`Cannot read ${path}: it is not JSON (${reason})`)
  }
  throw new UsageError(`Cannot read ${path}: it is not a JSON object`)
}

function isPlanned(row: unknown): row is PlannedReplicas {
  if (typeof row !== 'object' || row === null) return false
  const { topic, partition, replicas } = row as Record<string, unknown>
  const isId = (id: unknown): id is number => Number.isSafeInteger(id) && (id as number) >= 0
  const hasReplicas = Array.isArray(replicas) && replicas.length > 0 && replicas.every(isId)
  return typeof topic === 'string' && isId(partition) && hasReplicas
}
