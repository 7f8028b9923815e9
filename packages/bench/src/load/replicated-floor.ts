/**
 * The floor of the production row: one of three Node processes with TLS, push replication, one journal and late segment writes. It
 * acknowledges a request after three fsyncs, and serves librdkafka's fetches. It has no epochs, ISR, index, groups or recovery, so it is a
 * lower bound and not a design.
 *
 *   replicated-floor.ts -i ID -d DIRECTORY -k PEM -c CA -t TOPIC -p PARTITIONS -r RECORDS_PER_BATCH
 *
 * The program is a session (generator-session.ts). It prints {"port":…}, reads one line with the ports of all three processes, and prints
 * {} when it has connected to the other two. Process ID leads the partitions whose index is ID modulo 3.
 */
import fs from 'node:fs'
import type { AddressInfo } from 'node:net'
import { createInterface } from 'node:readline'
import tls from 'node:tls'
import { parseArgs } from 'node:util'
import { assert } from '@ottla/base'
import { reuseReadBuffers } from '@ottla/base/network'
import { encodeResponse } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { crc32c } from '@ottla/protocol/records'

interface Log {
  readonly fd: number
  readonly tail: Buffer
  /** The position in `tail` after each batch, preceded by 0. */
  readonly ends: number[]
  writtenBytes: number
  committedBatches: number
}

interface Reply {
  readonly socket: tls.TLSSocket
  readonly logs: readonly Log[]
}

interface WaitingFetch {
  readonly socket: tls.TLSSocket
  readonly correlationId: number
  /** Pairs of a partition index and the number of batches that the consumer has. */
  readonly wanted: readonly number[]
  timer?: NodeJS.Timeout
}

type OnFrame = (bytes: Buffer, start: number, end: number) => void

const MEBIBYTE = 1024 * 1024
const PAGE_BYTES = 4096
const JOURNAL_BYTES = 8 * MEBIBYTE
const ROUND_BYTES_MAX = 4 * MEBIBYTE
/** A log is written to its file when this many bytes have accumulated. */
const WRITE_BYTES = 16 * 1024
const FETCH_WAIT_MS = 500
const API = { produce: 0, fetch: 1, listOffsets: 2, metadata: 3, apiVersions: 18, push: 999 }
/** The size, the API key and version, and the correlation id. In a push, the correlation id is the number of the round. */
const HEADER_BYTES = 12
/** An entry of a Produce request or a push is a partition index, a size and a batch. */
const ENTRY = { sizeAt: 4, batchAt: 8, offsetLowAt: 12, crcAt: 25, attributesAt: 29 }
/** The fixed fields between the client id and the first partition, without the topic's name. Produce is version 3, and Fetch version 4. */
const BEFORE_PARTITIONS = { produce: 18, fetch: 27 }
const FETCHED = { requestBytes: 16, offsetLowAt: 8, responseBytes: 30, headerBytes: 22 }
const OWN_REPLICA = 2

const text = { type: 'string', default: '' } as const
const { values: given } = parseArgs({ options: { i: text, d: text, k: text, c: text, t: text, p: text, r: text } })
const [id, batchRecords, topic] = [Number(given.i), Number(given.r), given.t]
const pem = fs.readFileSync(given.k)
const logs = Array.from({ length: Number(given.p) }, (_, index): Log => {
  const fd = fs.openSync(`${given.d}/${index}.log`, 'w')
  return { fd, tail: Buffer.allocUnsafeSlow(MEBIBYTE), ends: [0], writtenBytes: 0, committedBatches: 0 }
})
const journal = { fd: createJournal(), at: 0, group: Buffer.alloc(ROUND_BYTES_MAX), bytes: 0, isSyncing: false }
/** The last round of each leader that is in the journal's next group. The key of this process's own rounds is null. */
let journaled = new Map<tls.TLSSocket | null, number>()
const round = { number: 0, buffer: Buffer.alloc(ROUND_BYTES_MAX), bytes: HEADER_BYTES, replies: [] as Reply[] }
const uncommitted: { readonly number: number; readonly replies: readonly Reply[] }[] = []
/** The last round that each replica has fsynced. */
const synced = [0, 0, 0]
const followers: tls.TLSSocket[] = []
const fetches = new Set<WaitingFetch>()
const input = Buffer.alloc(WRITE_BYTES)
/** An acknowledgement without errors, as long as a real one for five partitions. */
const acknowledgement = Buffer.alloc(200)
acknowledgement.writeInt32BE(acknowledgement.length - 4)
let ports: readonly number[] = []
let isTurnScheduled = false

function createJournal(): number {
  const fd = fs.openSync(`${given.d}/journal`, 'w')
  const zeros = Buffer.alloc(PAGE_BYTES)
  for (let at = 0; at < JOURNAL_BYTES + ROUND_BYTES_MAX; at += PAGE_BYTES) fs.writeSync(fd, zeros)
  fs.fsyncSync(fd)
  return fd
}

/** Appends the entry at `at`, and returns its end. */
function append(bytes: Buffer, at: number): number {
  const log = logs[bytes.readInt32BE(at)]!
  const end = at + ENTRY.batchAt + bytes.readInt32BE(at + ENTRY.sizeAt)
  assert(crc32c(bytes, at + ENTRY.attributesAt, end) === bytes.readUInt32BE(at + ENTRY.crcAt), 'A CRC must be right')
  bytes.writeUInt32BE(batchRecords * (log.ends.length - 1), at + ENTRY.offsetLowAt)
  const usedBytes = log.ends.at(-1)! + bytes.copy(log.tail, log.ends.at(-1), at + ENTRY.batchAt, end)
  assert(usedBytes < MEBIBYTE, 'A log must fit in memory')
  log.ends.push(usedBytes)
  const unwrittenBytes = usedBytes - log.writtenBytes
  if (unwrittenBytes >= WRITE_BYTES)
    log.writtenBytes += fs.writeSync(log.fd, log.tail, log.writtenBytes, unwrittenBytes)
  return end
}

function scheduleTurn(): void {
  if (!isTurnScheduled) setImmediate(endTurn)
  isTurnScheduled = true
}

function endTurn(): void {
  isTurnScheduled = false
  if (round.replies.length > 0) pushRound()
  if (journal.isSyncing || journal.bytes === 0) return
  const rounds = journaled
  const bytes = Math.ceil(journal.bytes / PAGE_BYTES) * PAGE_BYTES
  journal.at = (journal.at + fs.writeSync(journal.fd, journal.group, 0, bytes, journal.at)) % JOURNAL_BYTES
  journal.bytes = 0
  journal.isSyncing = true
  journaled = new Map()
  fs.fdatasync(journal.fd, () => {
    journal.isSyncing = false
    for (const [leader, number] of rounds) {
      if (leader === null) confirm(OWN_REPLICA, number)
      else leader.write(Buffer.from([0, 0, 0, 4, number >> 24, number >> 16, number >> 8, number]))
    }
    if (journal.bytes > 0) scheduleTurn()
  })
}

/** Sends the entries of this turn to both followers, and adds the same bytes to the journal. */
function pushRound(): void {
  round.buffer.writeInt32BE(round.bytes - 4, 0)
  round.buffer.writeInt32BE(API.push << 16, 4)
  round.buffer.writeInt32BE(++round.number, 8)
  const push = Buffer.from(round.buffer.subarray(0, round.bytes))
  for (const follower of followers) follower.write(push)
  journal.bytes += push.copy(journal.group, journal.bytes)
  journaled.set(null, round.number)
  uncommitted.push({ number: round.number, replies: round.replies })
  round.bytes = HEADER_BYTES
  round.replies = []
}

function confirm(replica: number, number: number): void {
  synced[replica] = number
  const committed = Math.min(...synced)
  const isCommitted = (): boolean => uncommitted.length > 0 && uncommitted[0]!.number <= committed
  if (!isCommitted()) return
  while (isCommitted()) {
    for (const reply of uncommitted.shift()!.replies) {
      for (const log of reply.logs) log.committedBatches++
      reply.socket.write(acknowledgement)
    }
  }
  for (const fetch of fetches) if (readableBytes(fetch) > 0) respond(fetch)
}

function readableBytes({ wanted }: WaitingFetch): number {
  let bytes = 0
  for (let i = 0; i < wanted.length; i += 2) {
    const { ends, committedBatches } = logs[wanted[i]!]!
    bytes += ends[committedBatches]! - ends[wanted[i + 1]!]!
  }
  return bytes
}

/** A sessionless response lists every partition of the request. */
function respond(fetch: WaitingFetch): void {
  const { socket, wanted, correlationId, timer } = fetch
  fetches.delete(fetch)
  clearTimeout(timer)
  const count = wanted.length / 2
  const out = Buffer.allocUnsafe(
    FETCHED.headerBytes + topic.length + count * FETCHED.responseBytes + readableBytes(fetch),
  )
  const view = new DataView(out.buffer, out.byteOffset, out.length)
  let at = 0
  const int32 = (value: number): void => {
    view.setInt32(at, value)
    at += 4
  }
  for (const value of [out.length - 4, correlationId, 0, 1]) int32(value)
  at = out.writeInt16BE(topic.length, at)
  at += out.write(topic, at, 'latin1')
  int32(count)
  for (let i = 0; i < wanted.length; i += 2) {
    const { committedBatches, ends, tail } = logs[wanted[i]!]!
    const from = ends[wanted[i + 1]!]!
    const bytes = ends[committedBatches]! - from
    int32(wanted[i]!)
    view.setInt16(at, 0)
    at += 2
    // The high watermark and the last stable offset, then no aborted transactions.
    for (let twice = 0; twice < 2; twice++) {
      int32(0)
      int32(batchRecords * committedBatches)
    }
    int32(-1)
    int32(bytes)
    if (bytes > 0) at += tail.copy(out, at, from, from + bytes)
  }
  socket.write(out)
}

function serve(socket: tls.TLSSocket): void {
  readFrames(socket, (bytes, start, end) => {
    const key = bytes.readInt16BE(start + 4)
    const correlationId = bytes.readInt32BE(start + 8)
    if (key === API.push) {
      for (let at = start + HEADER_BYTES; at < end; ) at = append(bytes, at)
      journal.bytes += bytes.copy(journal.group, journal.bytes, start, end)
      journaled.set(socket, correlationId)
      return scheduleTurn()
    }
    const topicEnd = start + HEADER_BYTES + 2 + bytes.readInt16BE(start + HEADER_BYTES) + topic.length
    if (key === API.produce) return produce(socket, bytes.subarray(topicEnd + BEFORE_PARTITIONS.produce, end))
    if (key === API.fetch)
      return fetchFrom({ socket, correlationId }, bytes.subarray(topicEnd + BEFORE_PARTITIONS.fetch, end))
    socket.write(Buffer.concat(describe(key, { version: bytes.readInt16BE(start + 6), correlationId })))
  })
}

function produce(socket: tls.TLSSocket, entries: Buffer): void {
  const touched: Log[] = []
  for (let at = 0; at < entries.length; at = append(entries, at)) touched.push(logs[entries.readInt32BE(at)]!)
  round.bytes += entries.copy(round.buffer, round.bytes)
  round.replies.push({ socket, logs: touched })
  scheduleTurn()
}

function fetchFrom(
  { socket, correlationId }: Pick<WaitingFetch, 'socket' | 'correlationId'>,
  partitions: Buffer,
): void {
  const wanted: number[] = []
  for (let at = 0; at < partitions.length; at += FETCHED.requestBytes) {
    wanted.push(partitions.readInt32BE(at), partitions.readInt32BE(at + FETCHED.offsetLowAt) / batchRecords)
  }
  const fetch: WaitingFetch = { socket, correlationId, wanted }
  if (readableBytes(fetch) > 0) return respond(fetch)
  fetch.timer = setTimeout(respond, FETCH_WAIT_MS, fetch)
  fetches.add(fetch)
}

/** Answers ApiVersions and Metadata. */
function describe(key: number, { version, correlationId }: { version: number; correlationId: number }): Buffer[] {
  if (key === API.apiVersions) {
    const ranges = [[API.produce, 3, 7], [API.fetch, 4, 4], [API.listOffsets, 0, 2], [API.metadata, 0, 4], [API.apiVersions, 0, 3]] as const // biome-ignore format: a table
    const apiKeys = ranges.map(([apiKey, minVersion, maxVersion]) => ({ apiKey, minVersion, maxVersion }))
    return encodeResponse(ApiVersions, version, correlationId, { errorCode: 0, apiKeys })
  }
  const replicas = { replicaNodes: [0, 1, 2], isrNodes: [0, 1, 2] }
  const partitions = logs.map((_, partitionIndex) => ({
    errorCode: 0,
    partitionIndex,
    leaderId: partitionIndex % 3,
    ...replicas,
  }))
  const brokers = ports.map((port, nodeId) => ({ nodeId, host: '127.0.0.1', port }))
  return encodeResponse(Metadata, version, correlationId, {
    brokers,
    topics: [{ errorCode: 0, name: topic, partitions }],
  })
}

function readFrames(socket: tls.TLSSocket, onFrame: OnFrame): void {
  let rest: Buffer | null = null
  const onRead = (length: number): boolean => {
    const bytes: Buffer = rest === null ? input : Buffer.concat([rest, input.subarray(0, length)])
    const end = rest === null ? length : bytes.length
    let at = 0
    while (at + 4 <= end && at + 4 + bytes.readInt32BE(at) <= end) {
      const start = at
      at += 4 + bytes.readInt32BE(at)
      onFrame(bytes, start, at)
    }
    rest = at === end ? null : Buffer.from(bytes.subarray(at, end))
    return true
  }
  reuseReadBuffers(socket, { nextBuffer: () => input, onRead })
  // The load generator is killed at the end of the row, which resets its connections.
  socket.on('error', () => {})
  socket.setNoDelay().resume()
}

function connect(replica: number): void {
  const socket = tls.connect(
    { host: '127.0.0.1', port: ports[(id + 1 + replica) % 3]!, ca: fs.readFileSync(given.c) },
    () => {
      readFrames(socket, (bytes, at) => confirm(replica, bytes.readInt32BE(at + 4)))
      if (followers.push(socket) === 2) process.stdout.write('{}\n')
    },
  )
}

const server = tls.createServer({ key: pem, cert: pem }, serve)
server.listen({ host: '127.0.0.1', port: 0, backlog: 4096 }, () => {
  process.stdout.write(`${JSON.stringify({ port: (server.address() as AddressInfo).port })}\n`)
})
createInterface({ input: process.stdin }).once('line', (line) => {
  ports = line.split(' ').map(Number)
  for (const replica of [0, 1]) connect(replica)
})
