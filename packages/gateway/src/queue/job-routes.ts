/** The routes of job queues. Receipts hold all of a worker's state, so any broker can serve any request. */
import type { Timer } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import type { AcknowledgeType } from '@ottla/client/consumer'
import { attemptOf } from '@ottla/client/queue'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import { HttpError, httpErrorOf, type ServiceContext } from '@ottla/service'
import { PerClient } from '../per-client.ts'
import { type Call, invalid, jsonResponse } from '../route.ts'
import { type Acknowledgement, JOBS_MAX, RECEIPTS_BYTES_MAX } from '../routes.ts'
import { JobCopies } from './job-copies.ts'
import { type Job, JobLocks } from './job-locks.ts'
import { JobSource } from './job-source.ts'
import { parseReceipt, type Receipt, receiptText } from './receipt.ts'

/**
 * After this time without a request, the gateway leaves the queue's group. This timeout exceeds the maximum long-poll
 * time.
 */
const IDLE_MS_MAX = 90_000
/** The limit on active queues per caller, because each queue needs a group member and connections. */
const QUEUES_MAX = 100
/** The same for all callers together. */
const ALL_QUEUES_MAX = 4_000
/** A caller may always have this many, so that those who fill the gateway's limit do not lock the others out. */
const OWN_QUEUES_MIN = 4
/**
 * A request stops looking for a decodable job after this many failures, which bounds its cost while the registry is
 * unavailable.
 */
const UNDECODABLE_JOBS_MAX = 100
/**
 * Fetching stops this long before an identity provider's token expires. A broker closes a connection that is used after
 * the expiry, which would release the jobs that the caller is still working on.
 */
const EXPIRY_MARGIN_MS = 1_000
/** The delay of a postponed job, if the request names none. */
const DELAY_MS = 1_000

/** Errors indicating that the receipt's member no longer holds the job's acquisition lock. */
const LOCK_LOST: readonly ErrorName[] = [
  'SHARE_SESSION_NOT_FOUND',
  'INVALID_RECORD_STATE',
  'NOT_LEADER_OR_FOLLOWER',
  'FENCED_LEADER_EPOCH',
  'UNKNOWN_TOPIC_OR_PARTITION',
  'UNKNOWN_TOPIC_ID',
]

interface OpenQueue {
  readonly source: Promise<JobSource>
  /** The resolved value of `source`, or null while it is pending. */
  opened: JobSource | null
  idle: Timer | null
}

interface Worker {
  readonly locks: JobLocks
  readonly queues: Map<string, OpenQueue>
  /** The queues of all callers. */
  readonly all: Set<OpenQueue>
}

export class JobRoutes {
  readonly #workers = new PerClient<Worker>()
  readonly #copies = new PerClient<JobCopies>()
  readonly #all = new Set<OpenQueue>()

  constructor(metrics: ServiceContext['metrics']) {
    metrics.limits(() => [{ name: 'queues', used: this.#all.size, max: ALL_QUEUES_MAX }])
  }

  async take({ client, retainClient, name, query, schemas, expiresMs, holder, signal }: Call): Promise<Response> {
    const limit = query.integer('limit') ?? 1
    const decode = query.flag('decode')
    const waitMs = Math.min(query.integer('waitMs') ?? 0, expiresMs - client.ports.clock.wallMs())
    // The holders of signed tokens share a client whose credentials do not expire.
    const mayFetch = (): boolean => holder !== null || client.ports.clock.wallMs() < expiresMs - EXPIRY_MARGIN_MS
    const worker = this.#workerOf(client)
    const source = await sourceOf(worker, { client, name })
    const acquire = (waitMs: number): Promise<Job[]> =>
      source.take({ limit, waitMs, mayFetch, signal }).catch((error) => {
        // If the topic was deleted, close the queue so that the next request recreates it.
        if (error instanceof ProtocolError && error.error === 'UNKNOWN_TOPIC_OR_PARTITION') close(worker, name)
        throw error
      })
    const jsonOf = async ({ receipt, lockMs, record }: Job): Promise<string> => {
      const attempt = attemptOf({ headers: record.headers, deliveryCount: receipt.deliveryCount })
      const head = JSON.stringify({ receipt: receiptText(receipt), attempt, lockMs })
      return `${head.slice(0, -1)},"record":${await schemas.jsonOf(record, { decode, isJob: true })}}`
    }
    const undelivered = new Set<Job>()
    try {
      const texts = new Map<Job, string>()
      const errors: unknown[] = []
      for (let jobs = await acquire(waitMs); jobs.length > 0; jobs = await acquire(0)) {
        for (const job of jobs) undelivered.add(job)
        for (const job of jobs)
          await jsonOf(job).then(
            (text) => texts.set(job, text),
            (error) => errors.push(error),
          )
        // While the registry is unavailable, keep its jobs locked and fetch the next ones, unless the broker counts
        // each released job as a delivery attempt.
        if (texts.size > 0 || errors.length >= UNDECODABLE_JOBS_MAX || jobs[0]!.undo !== 'unprocessed') break
      }
      if (texts.size === 0 && errors.length > 0) throw errors[0]
      signal.throwIfAborted()
      for (const job of texts.keys()) {
        undelivered.delete(job)
        // Keep the client open for the lock duration, because closing its connection would release the lock.
        retainClient(job.lockMs)
      }
      return jsonResponse(`{"jobs":[${[...texts.values()].join(',')}]}`)
    } finally {
      // Release the undelivered jobs. Errors are ignored, because the locks eventually expire.
      await Promise.allSettled(
        undelivered.values().map(({ receipt, undo }) => worker.locks.acknowledge(name, { receipt, type: undo })),
      )
    }
  }

  async acknowledge({ client, retainClient, name, query, body }: Call, type: Acknowledgement): Promise<Response> {
    const delayMs = type === 'postpone' ? (query.integer('delayMs') ?? DELAY_MS) : 0
    const texts = receiptsIn(await body.json({ bytesMax: RECEIPTS_BYTES_MAX }))
    const receipts = texts.map(parseReceipt)
    const { locks } = this.#workerOf(client)
    const acknowledge = async (receipt: Receipt): Promise<null> => {
      if (type === 'postpone') {
        // The renewal shows that the caller holds the job, and keeps the lock until the copy is stored.
        retainClient(await locks.acknowledge(name, { receipt, type: 'renew' }))
        await this.#copies.of(client, () => new JobCopies(client)).store(name, { receipt, delayMs })
      }
      retainClient(await locks.acknowledge(name, { receipt, type: acknowledgeTypeOf(type, receipt) }))
      return null
    }
    const errors = await Promise.all(receipts.map((receipt) => acknowledge(receipt).catch(failureOf)))
    const acknowledged = texts.filter((_, i) => errors[i] === null)
    const failed = errors.flatMap((error, i) =>
      error === null ? [] : [{ receipt: texts[i], message: error.message, code: error.code ?? undefined }],
    )
    const first = errors.find((error) => error !== null)
    if (first === undefined) return jsonResponse(JSON.stringify({ acknowledged }))
    const message = `Cannot ${type} ${failed.length} of ${texts.length} jobs: ${first.message}`
    return jsonResponse(JSON.stringify({ message, code: first.code ?? undefined, acknowledged, failed }), first.status)
  }

  #workerOf(client: Client): Worker {
    return this.#workers.of(client, () => ({ locks: new JobLocks(client), queues: new Map(), all: this.#all }))
  }
}

/** A broker counts only the deliveries of one record, so the gateway ends the attempts of a job that has had several. */
function acknowledgeTypeOf(type: Acknowledgement, { isLastOfCopy }: Receipt): AcknowledgeType {
  if (type === 'postpone') return 'accept'
  return type === 'release' && isLastOfCopy ? 'reject' : type
}

function sourceOf(worker: Worker, { client, name }: Pick<Call, 'client' | 'name'>): Promise<JobSource> {
  const { queues, all, locks } = worker
  if (queues.get(name)?.opened?.hasEnded === true) close(worker, name)
  if (!queues.has(name)) {
    const rejection = rejectionOfQueue(queues.size, all.size)
    if (rejection !== null) throw rejection
    const source = JobSource.open(client, { queue: name, locks })
    const added: OpenQueue = { source, opened: null, idle: null }
    queues.set(name, added)
    all.add(added)
    source.then(
      (opened) => {
        added.opened = opened
      },
      () => close(worker, name),
    )
  }
  const queue = queues.get(name)!
  queue.idle?.cancel()
  queue.idle = client.ports.timers.after(IDLE_MS_MAX, () => close(worker, name))
  return queue.source
}

/** Decides whether a caller may open another queue, from its own active queues and those of all callers. */
export function rejectionOfQueue(ownCount: number, allCount: number): HttpError | null {
  if (ownCount >= QUEUES_MAX)
    return new HttpError(429, `This caller has reached its limit of ${QUEUES_MAX} active queues`)
  if (ownCount < OWN_QUEUES_MIN || allCount < ALL_QUEUES_MAX) return null
  return new HttpError(503, `The gateway has reached its limit of ${ALL_QUEUES_MAX} active queues: try another broker`)
}

/** Closes the queue. Acquired jobs stay locked, because their share sessions are independent of the group member. */
function close({ queues, all }: Worker, name: string): void {
  const queue = queues.get(name)
  if (queue === undefined) return
  queues.delete(name)
  all.delete(queue)
  queue.idle?.cancel()
  queue.source.then((source) => source[Symbol.asyncDispose]()).catch(() => {})
}

/** Returns the receipts in the body without duplicates, so that each job is acknowledged once. */
function receiptsIn(body: unknown): unknown[] {
  const receipts = (body as { readonly receipts?: unknown } | null | undefined)?.receipts
  if (Array.isArray(receipts) && receipts.length > 0 && receipts.length <= JOBS_MAX) return [...new Set(receipts)]
  throw invalid(`The body must be {"receipts": ["…"]}, with 1 to ${JOBS_MAX} receipts`)
}

function failureOf(error: unknown): HttpError {
  if (error instanceof ProtocolError && LOCK_LOST.includes(error.error)) {
    const message =
      "The receipt is no longer valid: the job's lock has expired or was lost, or the job was already acknowledged"
    return new HttpError(409, message, { code: error.error })
  }
  const { status, message, code } = httpErrorOf(error)
  return new HttpError(
    status,
    status < 500 ? message : `The outcome is unknown: ${message}`,
    code === null ? {} : { code },
  )
}
