/**
 * Implements FileSender with sendfile(2) and mincore(2) of 64-bit Linux, which it calls in the C library through
 * `node:ffi`.
 *
 * mincore reports a page only once its bytes have arrived from the disk. The mapping that it needs is never accessed,
 * so a truncation cannot raise SIGBUS. cachestat(2) is cheaper, but also counts the pages that readahead is still
 * reading, so it serves only `isStillCached`. It needs Linux 6.5, and many containers refuse it; mincore then takes its
 * place.
 *
 * No call reads `errno`, which the runtime may overwrite. Descriptors are looked up for each call, so a closed and
 * reused one is never used.
 */
import type { DiskFile } from '../disk/disk.ts'
import { linuxFfi } from '../linux-ffi.ts'
import type { Connection } from '../network/network.ts'
import { fs } from '../node-modules.ts'
import { firstFatalCall, type SystemCall } from '../process/system-call-filter.ts'
import { errorMessageOf } from '../thrown.ts'
import type { FileRange, FileSender, FileSpan, OpenedFileSender } from './file-sender.ts'

const [PROT_NONE, MAP_SHARED, MAP_FAILED] = [0, 1, -1n]
const [AF_UNIX, SOCK_STREAM, SOCK_NONBLOCK, SOCK_CLOEXEC, MFD_CLOEXEC] = [1, 1, 0o4000, 0o2000000, 1]

const [MSG_MORE, SYS_CACHESTAT] = [0x8000, 451n]

/**
 * The calls that a broker needs only for sendfile. The first also concerns the exit watchdog, and the last is optional.
 */
const OWN_CALLS: readonly SystemCall[] = ['socketpair', 'mincore', 'memfd_create', 'sendfile', 'sendto', 'cachestat']

const SIGNATURES = {
  send: { arguments: ['i32', 'pointer', 'u64', 'i32'], return: 'i64' },
  syscall: { arguments: ['i64', 'i64', 'pointer', 'pointer', 'i64'], return: 'i64' },
  sendfile: { arguments: ['i32', 'i32', 'pointer', 'u64'], return: 'i64' },
  mmap: { arguments: ['i64', 'u64', 'i32', 'i32', 'i32', 'i64'], return: 'i64' },
  mincore: { arguments: ['i64', 'u64', 'pointer'], return: 'i32' },
  munmap: { arguments: ['i64', 'u64'], return: 'i32' },
  getpagesize: { arguments: [], return: 'i32' },
  memfd_create: { arguments: ['string', 'u32'], return: 'i32' },
  socketpair: { arguments: ['i32', 'i32', 'i32', 'pointer'], return: 'i32' },
  close: { arguments: ['i32'], return: 'i32' },
} as const

export interface SystemCalls {
  send(socket: number, bytes: Uint8Array, length: bigint, flags: number): bigint
  syscall(cachestat: bigint, file: bigint, span: BigUint64Array, counts: BigUint64Array, flags: bigint): bigint
  sendfile(socket: number, file: number, position: BigInt64Array, bytes: bigint): bigint
  mmap(address: bigint, bytes: bigint, protection: number, flags: number, file: number, position: bigint): bigint
  mincore(address: bigint, bytes: bigint, pages: Uint8Array): number
  munmap(address: bigint, bytes: bigint): number
  getpagesize(): number
  memfd_create(name: string, flags: number): number
  socketpair(domain: number, type: number, protocol: number, sockets: Int32Array): number
  close(descriptor: number): number
}

const RANGE_BYTES_MIN = 32 * 1024
/** The number of pages that one call of mincore examines. */
const PAGES_MAX = 4096
/** The position of a hole in the self-test's file. It is beyond a huge page. */
const HOLE_AT = 1024 * 1024 * 1024

/**
 * Returns the sender if this runtime and this kernel pass the self-test, and otherwise the reason. Tests pass other
 * `loadCalls`.
 */
export function openNodeFileSender(loadCalls: () => SystemCalls = loadSystemCalls): OpenedFileSender {
  try {
    const sender = new NodeFileSender(loadCalls())
    sender.selfTest()
    return { sender }
  } catch (error) {
    return { sender: null, reason: errorMessageOf(error) }
  }
}

/** Throws if this platform, runtime or system call filter does not allow the calls. */
export function loadSystemCalls(): SystemCalls {
  const ffi = linuxFfi()
  const fatal = firstFatalCall(OWN_CALLS)
  if (fatal !== null && fatal !== 'cachestat') {
    throw new Error(
      `a system call filter kills the process for ${fatal}. To use sendfile under systemd, add SystemCallFilter=${OWN_CALLS.slice(0, -1).join(' ')}`,
    )
  }
  const calls = ffi.dlopen(null, SIGNATURES).functions as unknown as SystemCalls
  return fatal === null ? calls : { ...calls, syscall: () => -1n }
}

class NodeFileSender implements FileSender {
  readonly rangeBytesMin = RANGE_BYTES_MIN
  readonly #calls: SystemCalls
  readonly #pageBytes: number
  readonly #position = new BigInt64Array(1)
  /** The result of mincore: the lowest bit of each byte is set if its page is in memory. */
  readonly #pages = new Uint8Array(PAGES_MAX)
  /** The argument and the result of cachestat. The first count is that of the cached pages. */
  readonly #span = new BigUint64Array(2)
  readonly #counts = new BigUint64Array(5)
  #hasCachestat = false

  constructor(calls: SystemCalls) {
    this.#calls = calls
    this.#pageBytes = calls.getpagesize()
  }

  isCached(file: DiskFile, span: FileSpan): boolean {
    const { descriptor = null } = file
    return descriptor !== null && this.#isCached(descriptor, span)
  }

  isStillCached(file: DiskFile, span: FileSpan): boolean {
    const { descriptor = null } = file
    if (descriptor === null) return false
    return (this.#hasCachestat && this.#areAllCounted(descriptor, span)) || this.#isCached(descriptor, span)
  }

  sendHead(connection: Connection, bytes: Uint8Array): number | null {
    const socket = connection.descriptor ?? null
    if (socket === null) return null
    if (connection.bufferedBytes > 0) return 0
    return Math.max(0, Number(this.#calls.send(socket, bytes, BigInt(bytes.length), MSG_MORE)))
  }

  send(connection: Connection, range: FileRange, span: FileSpan): number | null {
    const [socket, file] = [connection.descriptor ?? null, range.file.descriptor ?? null]
    if (socket === null || file === null) return null
    return connection.bufferedBytes > 0 ? 0 : this.#send(socket, file, span)
  }

  #areAllCounted(file: number, { position, length }: FileSpan): boolean {
    this.#span[0] = BigInt(position)
    this.#span[1] = BigInt(length)
    if (this.#calls.syscall(SYS_CACHESTAT, BigInt(file), this.#span, this.#counts, 0n) !== 0n) return false
    const pages = Math.ceil((position + length) / this.#pageBytes) - Math.floor(position / this.#pageBytes)
    return Number(this.#counts[0]) === pages
  }

  #isCached(file: number, { position, length }: FileSpan): boolean {
    const endPage = Math.ceil((position + length) / this.#pageBytes)
    for (let page = Math.floor(position / this.#pageBytes); page < endPage; page += PAGES_MAX) {
      if (!this.#arePagesCached(file, page, Math.min(PAGES_MAX, endPage - page))) return false
    }
    return true
  }

  #arePagesCached(file: number, first: number, count: number): boolean {
    const [calls, pages, bytes] = [this.#calls, this.#pages, BigInt(count * this.#pageBytes)]
    const address = calls.mmap(0n, bytes, PROT_NONE, MAP_SHARED, file, BigInt(first * this.#pageBytes))
    if (address === MAP_FAILED) return false
    let bits = calls.mincore(address, bytes, pages) === 0 ? 1 : 0
    calls.munmap(address, bytes)
    for (let page = 0; page < count; page++) bits &= pages[page]!
    return bits === 1
  }

  #send(socket: number, file: number, { position, length }: FileSpan): number {
    this.#position[0] = BigInt(position)
    return Math.max(0, Number(this.#calls.sendfile(socket, file, this.#position, BigInt(length))))
  }

  /** Sends a part of a file in memory through a pair of sockets, and throws unless the right bytes arrive. */
  selfTest(): void {
    const calls = this.#calls
    const sockets = Int32Array.of(-1, -1)
    const file = calls.memfd_create('ottla-self-test', MFD_CLOEXEC)
    try {
      const isPaired = calls.socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, sockets) === 0
      if (file < 0 || !isPaired) throw new Error('the kernel has refused memfd_create or socketpair')
      const [content, span] = [Buffer.from('a range of a file'), { position: 2, length: 5 }]
      fs.writeSync(file, content, 0, content.length, 0)
      fs.ftruncateSync(file, HOLE_AT + 1)
      if (!this.#isCached(file, span) || this.#isCached(file, { position: HOLE_AT, length: 1 })) {
        throw new Error('mincore does not report which pages are in memory')
      }
      this.#hasCachestat = this.#areAllCounted(file, span)
      const isSent = this.#send(sockets[0]!, file, span) === span.length
      const received = isSent ? content.toString('latin1', 0, fs.readSync(sockets[1]!, content)) : null
      if (received !== 'range') throw new Error('the kernel has refused sendfile, or has sent the wrong bytes')
    } finally {
      for (const descriptor of [file, ...sockets]) if (descriptor >= 0) calls.close(descriptor)
    }
  }
}
