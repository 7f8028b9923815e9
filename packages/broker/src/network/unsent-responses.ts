/**
 * Bounds the memory of the responses that clients have not read yet, for the whole broker. The records of a fetch are
 * not counted here, because a fetch reserves memory before it reads. The size of another response is known only when it
 * has been built: the Metadata of 10,000 partitions has 400 KB, and thousands of clients may request it at the same
 * moment. Equal responses share their memory.
 *
 * No request waits for the responses of another connection, because a client that will read cannot be distinguished
 * from one that will not. Instead the broker closes connections whose large responses are still unsent.
 *
 * Invariant: a response is dropped only while older ones fill half of the memory, and newer ones fill the other half.
 * So the oldest responses reach slow clients, however many of them retry, and a client that reads promptly is done
 * before it would be closed. The large responses exceed the limit by at most two of them.
 */
import type { MessagePart } from '@ottla/base/sending'
import { crc32c } from '@ottla/protocol/records'

/**
 * A smaller response is counted only if its client reads too slowly, because the kernel otherwise accepts it at once.
 */
export const LARGE_RESPONSE_BYTES_MIN = 16 * 1024
/** The size and the correlation id, which differ between responses that are otherwise equal. */
const HEAD_BYTES = 8

export interface Recipient {
  /** TLS keeps an encrypted copy for each connection, even of a shared response. */
  readonly isEncrypted: boolean
  /** Closes the connection. */
  readonly drop: () => void
}

export interface HeldResponse {
  /** What to send instead of the parts that were passed. */
  readonly parts: readonly MessagePart[]
  /** Called once, when the response has been sent or its connection has closed. */
  readonly release: () => void
}

/** Memory that is freed when all of its recipients have read it. */
interface Block {
  readonly bytes: number
  /** Each entry stands for one response, so a connection may appear twice. */
  readonly recipients: Set<Pick<Recipient, 'drop'>>
  /** Set if equal responses can share the block. */
  readonly shared?: { readonly checksum: number; readonly body: Buffer }
}

export class UnsentResponses {
  readonly bytesMax: number
  /** The oldest blocks, up to half of the limit. They are never dropped. */
  readonly #older = new Blocks()
  readonly #newer = new Blocks()
  readonly #byChecksum = new Map<number, Block>()
  #smallBytes = 0

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  get bytes(): number {
    return this.#older.bytes + this.#newer.bytes + this.#smallBytes
  }

  get isFull(): boolean {
    return this.bytes >= this.bytesMax
  }

  /** Counts a response until it is released. This may close other connections. */
  hold(parts: readonly MessagePart[], bytes: number, { isEncrypted, drop }: Recipient): HeldResponse {
    if (bytes < LARGE_RESPONSE_BYTES_MIN) {
      this.#smallBytes += bytes
      return { parts, release: () => this.#releaseSmall(bytes) }
    }
    // A response of several parts refers to bytes that were not copied, such as the assignments of a group.
    const whole = parts.length === 1 && ArrayBuffer.isView(parts[0]) ? parts[0] : null
    const block = whole === null ? ownBlock(bytes) : this.#blockFor(whole)
    const blocks = isEncrypted ? [block, ownBlock(bytes)] : [block]
    const recipient = { drop }
    for (const one of blocks) this.#add(one, recipient)
    this.#dropExcess(recipient)
    const release = (): void => {
      for (const one of blocks) if (one.recipients.delete(recipient) && one.recipients.size === 0) this.#remove(one)
    }
    if (whole === null || block.recipients.size === 1) return { parts, release }
    // The head is copied, because a view of it would keep the whole duplicate in memory.
    return { parts: [Buffer.from(whole.subarray(0, HEAD_BYTES)), block.shared!.body], release }
  }

  #releaseSmall(bytes: number): void {
    this.#smallBytes -= bytes
  }

  #blockFor(response: Buffer): Block {
    const body = response.subarray(HEAD_BYTES)
    const checksum = crc32c(body)
    const known = this.#byChecksum.get(checksum)
    if (known !== undefined) return known.shared!.body.equals(body) ? known : ownBlock(response.length)
    const block = { ...ownBlock(response.length), shared: { checksum, body } }
    this.#byChecksum.set(checksum, block)
    return block
  }

  /** A shared block counts as new again, so that its newest recipient has as much time as any other. */
  #add(block: Block, recipient: Pick<Recipient, 'drop'>): void {
    block.recipients.add(recipient)
    if (this.#older.has(block)) return
    this.#newer.delete(block)
    this.#newer.add(block)
    this.#fillOlder()
  }

  #remove(block: Block): void {
    this.#older.delete(block)
    this.#newer.delete(block)
    if (block.shared !== undefined) this.#byChecksum.delete(block.shared.checksum)
    this.#fillOlder()
  }

  #fillOlder(): void {
    for (let block = this.#newer.first; block && this.#older.bytes < this.bytesMax / 2; block = this.#newer.first) {
      this.#newer.delete(block)
      this.#older.add(block)
    }
  }

  #dropExcess(newest: Pick<Recipient, 'drop'>): void {
    for (let block = this.#newer.first; block !== undefined; block = this.#newer.first) {
      if (this.#newer.bytes - block.bytes < this.bytesMax / 2 || block.recipients.has(newest)) return
      const recipients = [...block.recipients]
      block.recipients.clear()
      this.#remove(block)
      for (const { drop } of recipients) drop()
    }
  }
}

function ownBlock(bytes: number): Block {
  return { bytes, recipients: new Set() }
}

/** Blocks in the order in which they were added, and their total size. */
class Blocks {
  readonly #blocks = new Set<Block>()
  bytes = 0

  get first(): Block | undefined {
    return this.#blocks.values().next().value
  }

  has(block: Block): boolean {
    return this.#blocks.has(block)
  }

  add(block: Block): void {
    this.#blocks.add(block)
    this.bytes += block.bytes
  }

  delete(block: Block): void {
    if (this.#blocks.delete(block)) this.bytes -= block.bytes
  }
}
