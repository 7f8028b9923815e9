/** The routes of the gateway, without their handlers. `ref` names a schema of openapi.ts. */
import { EVENT_STREAM } from '@ottla/service'
import { JSON_LINES, JSON_TYPE, type JsonSchema, type RouteDefinition } from './route.ts'

export const CURSOR_HEADER = 'ottla-cursor'
export const REPLAYED_HEADER = 'idempotent-replayed'
/** The size limit of a write. It fits a record of the default maximum size, even in base64. */
const WRITE_BYTES_MAX = 16 * 1024 * 1024
/** Fits the receipts of one request, even with indentation and in UTF-16. */
export const RECEIPTS_BYTES_MAX = 64 * 1024
/** The maximum number of jobs in a response, and of receipts in a request. */
export const JOBS_MAX = 100

export const ref = (name: string): JsonSchema => ({ $ref: `#/components/schemas/${name}` })

const TEXT = { type: 'string' }
const FLAG = { type: 'boolean' }
const NATURAL = { type: 'integer', minimum: 0 }
const PARTS = { type: 'string', enum: ['value', 'key', 'both'] }
const DECODE = {
  description:
    'Returns keys and values that are JSON objects or arrays, or that have a schema, as JSON instead of text or base64.',
  schema: FLAG,
}

export const WRITE_RECORDS: RouteDefinition = {
  method: 'POST',
  path: '/topics/{name}/records',
  operationId: 'writeRecords',
  operation: 'write',
  summary: `Writes the body as the value of one record or, with the content type ${JSON_LINES}, one record for each line. Responds when all in-sync replicas have them.`,
  query: {
    lines: {
      description: `Writes one record for each line, whatever the content type. With \`values\`, the line is the value. With \`records\`, the default for ${JSON_LINES}, it is a JSON object with the record's fields.`,
      schema: { type: 'string', enum: ['records', 'values'] },
    },
    keep: {
      description:
        'The request headers that become headers of each record, separated by commas. A name may end in `*`. `@query` keeps the query string, and leaves the later parameters to the sender.',
      schema: { type: 'array', items: TEXT },
    },
    key: { description: 'The key of a single record, or of each value. Default: no key.', schema: TEXT },
    header: {
      description: 'A header for each record, as NAME=VALUE. May be repeated.',
      schema: { type: 'array', items: TEXT },
    },
    partition: {
      description: 'The partition of each record. Default: chosen by the key, as in the Java client.',
      schema: NATURAL,
    },
    timestamp: {
      description: 'The timestamp of a single record or of each value, in ms since the Unix epoch. Default: now.',
      schema: NATURAL,
    },
    tombstone: { description: 'Writes a single record with a null value. The body must be empty.', schema: FLAG },
    encode: {
      description:
        'The parts that must be encoded, from JSON, with the latest schema of the subject NAME-key or NAME-value. Default: those that have such a subject.',
      schema: PARTS,
    },
    raw: { description: 'The parts that are stored as they are, although they have a subject.', schema: PARTS },
    message: {
      description: 'The Protobuf message of the values. Default: the first in the schema, if no other fits.',
      schema: TEXT,
    },
    keyMessage: { description: 'Like `message`, but for keys.', schema: TEXT },
    protobufJson: {
      description: "The JSON is that of Protobuf's libraries, in which bytes are base64. Other schema types ignore it.",
      schema: FLAG,
    },
  },
  request: {
    bytesMax: WRITE_BYTES_MAX,
    types: { '*/*': { type: 'string', contentMediaType: 'application/octet-stream' }, [JSON_LINES]: ref('NewRecord') },
  },
  requestHeaders: {
    'idempotency-key': {
      description:
        'A retry by the same caller with the same key on the same broker, within 10 minutes, skips the acknowledged records.',
      schema: TEXT,
    },
  },
  response: { [JSON_TYPE]: { oneOf: [ref('Position'), ref('Positions')] } },
  responseHeaders: {
    [REPLAYED_HEADER]: { description: 'True if an earlier request with this key had stored records.', schema: FLAG },
  },
}

/**
 * The handshake with which a sender of CloudEvents asks whether it may write. It has the URL of that write, and needs
 * the same access.
 */
export const VALIDATE_WEBHOOK: RouteDefinition = { ...WRITE_RECORDS, method: 'OPTIONS' }

export const READ_RECORDS: RouteDefinition = {
  method: 'GET',
  path: '/topics/{name}/records',
  operationId: 'readRecords',
  operation: 'read',
  summary: `Reads committed records as JSON lines, up to the current end. With the header Accept: ${EVENT_STREAM}, follows the topic as server-sent events.`,
  query: {
    from: {
      description:
        'The start: beginning, end, an offset, or an ISO 8601 time. Default: beginning for JSON lines, and end for events.',
      schema: TEXT,
    },
    partition: { description: 'Reads only this partition. Default: all partitions.', schema: NATURAL },
    cursor: {
      description:
        'Continues after an earlier response or event, and overrides `from`. The header Last-Event-ID overrides both.',
      schema: TEXT,
    },
    limit: {
      description: 'The maximum number of JSON lines. With a limit, the response also ends after 4 MiB.',
      schema: { type: 'integer', minimum: 1 },
    },
    decode: DECODE,
  },
  response: { [JSON_LINES]: ref('Record'), [EVENT_STREAM]: TEXT },
  responseHeaders: {
    [CURSOR_HEADER]: {
      description: 'For JSON lines: the position after the last record of the response.',
      schema: TEXT,
    },
  },
}

export const TAKE_JOBS: RouteDefinition = {
  method: 'POST',
  path: '/queues/{name}/take',
  operationId: 'takeJobs',
  operation: 'work',
  summary: 'Acquires and locks jobs from a queue. Creates the queue if it does not exist.',
  query: {
    limit: {
      description: 'The maximum number of jobs. Default: 1.',
      schema: { type: 'integer', minimum: 1, maximum: JOBS_MAX },
    },
    waitMs: { description: 'How long to wait for the first job. Default: 0.', schema: { ...NATURAL, maximum: 60_000 } },
    decode: DECODE,
  },
  response: { [JSON_TYPE]: ref('Jobs') },
}

const ACKNOWLEDGEMENTS = {
  accept: 'Finishes jobs.',
  release: 'Returns jobs to the queue for another attempt. After its last attempt, a job is dead.',
  postpone: 'Runs jobs again after a delay, with the same attempt.',
  reject: 'Moves jobs to the dead-letter topic.',
  renew: 'Restarts the lock timeout of jobs.',
} as const

const DELAY = {
  description: 'How long the jobs wait, at most a year. Default: 1,000.',
  schema: { ...NATURAL, maximum: 366 * 86_400_000 },
}

export type Acknowledgement = keyof typeof ACKNOWLEDGEMENTS

export const ACKNOWLEDGE_JOBS: ReadonlyMap<Acknowledgement, RouteDefinition> = new Map(
  Object.entries(ACKNOWLEDGEMENTS).map(([type, summary]) => [
    type as Acknowledgement,
    {
      method: 'POST',
      path: `/queues/{name}/${type}`,
      operationId: `${type}Jobs`,
      operation: 'work',
      summary,
      query: type === 'postpone' ? { delayMs: DELAY } : {},
      request: { bytesMax: RECEIPTS_BYTES_MAX, types: { [JSON_TYPE]: ref('Receipts') } },
      response: { [JSON_TYPE]: ref('Acknowledged') },
    },
  ]),
)

export const ROUTES: readonly RouteDefinition[] = [WRITE_RECORDS, READ_RECORDS, TAKE_JOBS, ...ACKNOWLEDGE_JOBS.values()]
