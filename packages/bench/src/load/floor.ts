/**
 * The minimal reference server for Node: a port of floor.c to a bare Node program, with the CRC and the lz4 decoder that Ottla uses. It
 * takes the same options and prints the same output. It reads TLS only through Node's public API, so a broker with a faster read path can
 * beat it.
 */
import fs from 'node:fs'
import net from 'node:net'
import tls from 'node:tls'
import { parseArgs } from 'node:util'
import { BATCH_OVERHEAD, crc32c, decompress, Scratch } from '@ottla/protocol/records'

interface Log {
  readonly fd: number
  size: number
  buffer: Buffer | null
  bufferedBytes: number
}

// See floor.c for a description of these constants.
const MEBIBYTE = 1024 * 1024
const PARTITIONS_MAX = 1000
const BUFFERED_BATCH_BYTES_MAX = 4096
const JOURNAL_BYTES = 8 * MEBIBYTE
const PAGE_BYTES = 4096
const RESPONSE_BYTES = 64
const PREFIX_BYTES = 4
const CLIENT_ID_AT = 12
const BEFORE_TOPIC_BYTES = 12
const BATCH_CRC_AT = 17
const BATCH_ATTRIBUTES_AT = 21
const CODEC_MASK = 7
const CODEC_LZ4 = 3

const { values: given } = parseArgs({
  options: {
    directory: { type: 'string', short: 'd' },
    pem: { type: 'string', short: 'k' },
    journal: { type: 'boolean', short: 'j' },
  },
})
const logs = Array.from({ length: PARTITIONS_MAX }, (_, partition) => createLog(partition))
const journal = given.journal ? createJournal() : null
const sharedInput = Buffer.alloc(MEBIBYTE)
const decompression = { maxBytes: 4 * MEBIBYTE, scratch: new Scratch() }
const response = Buffer.alloc(RESPONSE_BYTES)
response.writeInt32BE(RESPONSE_BYTES - PREFIX_BYTES)
const dirty: Log[] = []
let waiting: net.Socket[] = []

function createLog(number: number): Log {
  return { fd: fs.openSync(`${given.directory}/${number}.log`, 'w+'), size: 0, buffer: null, bufferedBytes: 0 }
}

function createJournal(): Log {
  const log = createLog(PARTITIONS_MAX)
  const zeros = Buffer.alloc(PAGE_BYTES)
  for (let at = 0; at < JOURNAL_BYTES + MEBIBYTE; at += PAGE_BYTES) fs.writeSync(log.fd, zeros)
  fs.fsyncSync(log.fd)
  return log
}

function appendBatch(bytes: Buffer, partitionAt: number): number {
  const log = logs[bytes.readInt32BE(partitionAt)]!
  const size = bytes.readInt32BE(partitionAt + 4)
  const at = partitionAt + 8
  const end = at + size
  if (crc32c(bytes, at + BATCH_ATTRIBUTES_AT, end) !== bytes.readUInt32BE(at + BATCH_CRC_AT))
    throw new Error('A CRC is wrong')
  if ((bytes[at + BATCH_ATTRIBUTES_AT + 1]! & CODEC_MASK) === CODEC_LZ4)
    decompress('lz4', bytes.subarray(at + BATCH_OVERHEAD, end), decompression)
  if (size > BUFFERED_BATCH_BYTES_MAX) {
    log.size += fs.writeSync(log.fd, bytes, at, size, log.size)
    return end
  }
  log.buffer ??= Buffer.allocUnsafeSlow(MEBIBYTE)
  if (log.bufferedBytes === 0) dirty.push(log)
  log.bufferedBytes += bytes.copy(log.buffer, log.bufferedBytes, at, end)
  return end
}

function endTurn(): void {
  for (const log of dirty) {
    log.size += fs.writeSync(log.fd, log.buffer!, 0, log.bufferedBytes, log.size)
    log.bufferedBytes = 0
  }
  dirty.length = 0
  const sockets = waiting
  waiting = []
  const respond = (): void => {
    for (const socket of sockets) socket.write(response)
  }
  if (journal === null) respond()
  else fs.fdatasync(journal.fd, respond)
}

/** Splits a connection's input into frames. The rest of an incomplete frame is read directly into the connection's own buffer. */
class Client {
  socket!: net.Socket
  #own: Buffer | null = null
  #ownBytes = 0

  nextBuffer(): Buffer {
    return this.#ownBytes === 0 ? sharedInput : this.#own!.subarray(this.#ownBytes, this.#ownBytes + this.#missing())
  }

  consume(bytes: Buffer, length: number): void {
    for (let at = 0; at < length; ) {
      const hasPrefix = this.#ownBytes === 0 && length - at >= PREFIX_BYTES
      const size = hasPrefix ? PREFIX_BYTES + bytes.readInt32BE(at) : Number.POSITIVE_INFINITY
      if (at + size <= length) {
        this.#produce(bytes, at)
        at += size
        continue
      }
      this.#own ??= Buffer.allocUnsafeSlow(2 * MEBIBYTE)
      const part = Math.min(this.#missing(), length - at)
      if (bytes.buffer !== this.#own.buffer) bytes.copy(this.#own, this.#ownBytes, at, at + part)
      this.#ownBytes += part
      at += part
      if (this.#missing() > 0) continue
      this.#produce(this.#own, 0)
      this.#ownBytes = 0
    }
  }

  #missing(): number {
    return PREFIX_BYTES + (this.#ownBytes < PREFIX_BYTES ? 0 : this.#own!.readInt32BE(0)) - this.#ownBytes
  }

  #produce(bytes: Buffer, frameAt: number): void {
    const size = PREFIX_BYTES + bytes.readInt32BE(frameAt)
    const topicAt = frameAt + CLIENT_ID_AT + 2 + bytes.readInt16BE(frameAt + CLIENT_ID_AT) + BEFORE_TOPIC_BYTES
    for (let at = topicAt + 2 + bytes.readInt16BE(topicAt) + 4; at < frameAt + size; ) at = appendBatch(bytes, at)
    if (journal !== null)
      journal.size = (journal.size + fs.writeSync(journal.fd, bytes, frameAt, size, journal.size)) % JOURNAL_BYTES
    if (waiting.push(this.socket) === 1) setImmediate(endTurn)
  }
}

/** Node supports `onread` only when a socket is created, so the handle of the accepted socket is moved into a new socket. */
function acceptPlain(accepted: net.Socket): void {
  const client = new Client()
  const internals = accepted as unknown as { _handle: unknown }
  const onread = {
    buffer: () => client.nextBuffer(),
    callback: (length: number, bytes: Buffer) => client.consume(bytes, length),
  }
  client.socket = new net.Socket({ handle: internals._handle, onread } as unknown as net.SocketConstructorOpts)
  internals._handle = null
  client.socket.resume()
}

function acceptTls(socket: net.Socket): void {
  const client = new Client()
  client.socket = socket.on('data', (bytes: Buffer) => client.consume(bytes, bytes.length))
}

const pem = given.pem === undefined ? null : fs.readFileSync(given.pem)
const server =
  pem === null
    ? net.createServer({ pauseOnConnect: true, noDelay: true }, acceptPlain)
    : tls.createServer({ key: pem, cert: pem, noDelay: true }, acceptTls)
server.listen({ host: '127.0.0.1', port: 0, backlog: 4096 }, () => {
  process.stdout.write(`${JSON.stringify({ port: (server.address() as net.AddressInfo).port })}\n`)
})
