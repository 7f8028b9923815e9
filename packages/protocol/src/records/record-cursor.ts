/**
 * A cursor over uncompressed records (record.ts describes the format). A single object moves from record to record, and
 * holds the positions of the current record's fields. The bytes may come from a malicious client. For any input, the
 * cursor stays within its bounds, either advances or stops with a fault, and throws only if its `steps` are spent.
 */
import { STEPS, type StepBudget } from './step-budget.ts'

/** The reason why a record is malformed. */
export type RecordFault = keyof typeof FAULTS

const FAULTS = {
  'records-missing': 'the batch ends before the last record',
  'bytes-left': 'there are trailing bytes after the last record',
  'varint-overflow': 'a variable-length integer is too long or truncated',
  'record-length': 'its length is invalid or extends past the end of the records',
  'length-mismatch': 'its declared length does not match the size of its fields',
  'offset-delta': 'its offset does not follow that of the previous record',
  'key-length': 'its key length is invalid',
  'value-length': 'its value length is invalid',
  'header-count': 'its header count is invalid',
  'header-key-length': 'a header key is null or has an invalid length',
  'header-value-length': 'a header value has an invalid length',
} as const

/** Thrown when a batch contains a malformed record. */
export class RecordFormatError extends Error {
  override readonly name = 'RecordFormatError'

  static at(index: number, fault: RecordFault): RecordFormatError {
    return new RecordFormatError(`Cannot read record ${index}: ${FAULTS[fault]}`)
  }
}

/** Returns a description of the fault, to be appended to the error message for the client. */
export function faultText(fault: RecordFault): string {
  return FAULTS[fault]
}

/**
 * The minimum size of a record body: one byte each for attributes, timestampDelta, offsetDelta, keyLength, valueLength
 * and headerCount.
 */
const RECORD_BODY_BYTES_MIN = 6
/** The minimum size of a header: one byte each for keyLength and valueLength. */
const HEADER_BYTES_MIN = 2
/**
 * The maximum size of a plain record up to its key: four varints of at most two bytes each, and the attributes byte.
 */
const PLAIN_HEAD_BYTES_MAX = 9
/** The minimum size of the fields after the key: the value length and the header count. */
const TAIL_BYTES_MIN = 2

type ViewConstructor = new (memory: ArrayBufferLike, at: number, length: number) => Buffer

/**
 * The constructor that creates a Buffer view, which `Buffer` exposes as its species like every typed array. Calling it
 * directly avoids `subarray`, which looks up the underlying memory on each call and takes 50 % longer.
 */
const BufferView = (Buffer as unknown as { readonly [Symbol.species]: ViewConstructor })[Symbol.species]

export class RecordCursor {
  readonly buffer: Buffer
  /** The start of the current record, including its length field. */
  startAt = 0
  timestampDelta = 0
  offsetDelta = 0
  keyAt = 0
  /** −1 for a null key. `valueLength` uses the same convention. */
  keyLength = -1
  valueAt = 0
  valueLength = -1
  headerCount = 0
  headersAt = 0
  /** The first fault that was found. The cursor does not advance after a fault. */
  fault: RecordFault | undefined = undefined
  /** If set, headers and the records that are not plain are charged to it. */
  steps: StepBudget | undefined = undefined

  /** The end of the records section. */
  readonly end: number
  #at: number
  /**
   * The backing memory of the views that `key`, `value` and `headers` return, and the offset of `buffer` within that
   * memory. Null means the memory of `buffer` itself.
   */
  #memory: ArrayBufferLike | null = null
  #memoryAt = 0
  /** The read limit: the end of the current record or, when the cursor is between records, the end of the section. */
  #limit: number

  /** Reads the records in `buffer[start, end)`. */
  constructor(buffer: Buffer, start: number, end: number) {
    this.buffer = buffer
    this.#at = start
    this.end = Math.min(end, buffer.length)
    this.#limit = this.end
  }

  /** The end of the current record, which is the start of the next one. */
  get position(): number {
    return this.#at
  }

  /** Moves the cursor to the record that starts at this position. */
  moveTo(at: number): void {
    this.#at = at
  }

  /**
   * Moves to the next record. Returns false at the end of the section, or if the record is malformed; then `fault` is
   * set.
   */
  next(): boolean {
    if (this.#at >= this.end || this.fault !== undefined) return false
    if (this.#nextPlain()) return true
    this.steps?.spend(STEPS.record)
    this.startAt = this.#at
    this.#limit = this.end
    const length = this.#varint()
    if (length < RECORD_BODY_BYTES_MIN || length > this.end - this.#at) return this.#fail('record-length')
    this.#limit = this.#at + length
    this.#at++
    this.timestampDelta = this.#varlong()
    this.offsetDelta = this.#varint()
    return this.#key() && this.#value() && this.#headers()
  }

  /**
   * Moves to the next record if it has no headers and all its integers have one or two bytes. Returns false otherwise.
   * Nearly all records qualify, and this path takes a fifth of the time, because it uses only local variables (like
   * `passPlainRecords`).
   */
  #nextPlain(): boolean {
    const { buffer, end } = this
    const startAt = this.#at
    if (startAt + PLAIN_HEAD_BYTES_MAX > end) return false
    let at = startAt
    let raw = buffer[at++]!
    if (raw >= 0x80) raw = (raw & 0x7f) | (buffer[at++]! << 7)
    const recordEnd = at + (raw >>> 1)
    // If the second byte has its high bit set, a third byte follows. That is bit 14 of the raw integer.
    if (raw >= 0x4000 || (raw & 1) === 1 || recordEnd > end) return false
    at++
    let timestamp = buffer[at++]!
    if (timestamp >= 0x80) timestamp = (timestamp & 0x7f) | (buffer[at++]! << 7)
    let offset = buffer[at++]!
    if (offset >= 0x80) offset = (offset & 0x7f) | (buffer[at++]! << 7)
    let key = buffer[at++]!
    if (key >= 0x80) key = (key & 0x7f) | (buffer[at++]! << 7)
    if (timestamp >= 0x4000 || offset >= 0x4000 || key >= 0x4000 || ((key & 1) === 1 && key !== 1)) return false
    const keyAt = at
    if (key !== 1) at += key >>> 1
    if (at + TAIL_BYTES_MIN > recordEnd) return false
    let value = buffer[at++]!
    if (value >= 0x80) value = (value & 0x7f) | (buffer[at++]! << 7)
    if (value >= 0x4000 || ((value & 1) === 1 && value !== 1)) return false
    const valueAt = at
    if (value !== 1) at += value >>> 1
    if (at + 1 !== recordEnd || buffer[at] !== 0) return false
    this.startAt = startAt
    this.timestampDelta = (timestamp >>> 1) ^ -(timestamp & 1)
    this.offsetDelta = (offset >>> 1) ^ -(offset & 1)
    this.keyAt = keyAt
    this.keyLength = key === 1 ? -1 : key >>> 1
    this.valueAt = valueAt
    this.valueLength = value === 1 ? -1 : value >>> 1
    this.headerCount = 0
    this.headersAt = recordEnd
    this.#at = recordEnd
    return true
  }

  /**
   * Makes subsequent keys, values and headers views of `copy`, which is a copy of the part of `buffer` that starts at
   * `at`.
   */
  viewCopy(copy: Buffer, at: number): void {
    this.#memory = copy.buffer
    this.#memoryAt = copy.byteOffset - at
  }

  key(): Buffer | null {
    return this.#view(this.keyAt, this.keyLength)
  }

  value(): Buffer | null {
    return this.#view(this.valueAt, this.valueLength)
  }

  /** The headers of the current record as objects. Only this method allocates memory. */
  headers(): { key: string; value: Buffer | null }[] {
    const headers = []
    const after = this.#at
    this.#at = this.headersAt
    for (let i = 0; i < this.headerCount; i++) headers.push(this.#header())
    this.#at = after
    return headers
  }

  #key(): boolean {
    this.keyLength = this.#varint()
    this.keyAt = this.#at
    return this.#skip(this.keyLength) || this.#fail('key-length')
  }

  #value(): boolean {
    this.valueLength = this.#varint()
    this.valueAt = this.#at
    return this.#skip(this.valueLength) || this.#fail('value-length')
  }

  #headers(): boolean {
    const count = this.#varint()
    this.headerCount = count
    this.headersAt = this.#at
    if (count !== 0 && !this.#skipHeaders(count)) return false
    if (this.fault !== undefined) return false
    return this.#at === this.#limit || this.#fail('length-mismatch')
  }

  #skipHeaders(count: number): boolean {
    // Validate the count first, so that a huge count in a short record is rejected without a long loop.
    if (count < 0 || count > (this.#limit - this.#at) / HEADER_BYTES_MIN) return this.#fail('header-count')
    this.steps?.spend(count * STEPS.header)
    for (let i = 0; i < count; i++) {
      const keyLength = this.#varint()
      if (keyLength < 0 || !this.#skip(keyLength)) return this.#fail('header-key-length')
      if (!this.#skip(this.#varint())) return this.#fail('header-value-length')
    }
    return true
  }

  #header() {
    const keyLength = this.#varint()
    const key = this.buffer.toString('utf8', this.#at, this.#at + keyLength)
    this.#at += keyLength
    const valueLength = this.#varint()
    const value = this.#view(this.#at, valueLength)
    this.#skip(valueLength)
    return { key, value }
  }

  #view(at: number, length: number): Buffer | null {
    if (length < 0) return null
    if (this.#memory === null) this.viewCopy(this.buffer, 0)
    return new BufferView(this.#memory!, this.#memoryAt + at, length)
  }

  /** Skips this many bytes, or none for −1 (null). Returns false if the length is invalid. */
  #skip(length: number): boolean {
    if (length > this.#limit - this.#at || length < -1 || this.fault !== undefined) return false
    if (length > 0) this.#at += length
    return true
  }

  /** Records a decoding error. Only the first error is kept, because later ones are usually caused by it. */
  #fail(fault: RecordFault): false {
    this.fault ??= fault
    return false
  }

  /**
   * Reads a varint, with a fast path for one or two bytes, which covers nearly all varints. If the varint is invalid,
   * sets `fault` and returns 0.
   */
  #varint(): number {
    const at = this.#at
    if (at >= this.#limit) return this.#longVarint()
    const low = this.buffer[at]!
    if (low < 0x80) {
      this.#at = at + 1
      return (low >>> 1) ^ -(low & 1)
    }
    if (at + 1 >= this.#limit) return this.#longVarint()
    const high = this.buffer[at + 1]!
    if (high >= 0x80) return this.#longVarint()
    this.#at = at + 2
    const raw = (low & 0x7f) | (high << 7)
    return (raw >>> 1) ^ -(raw & 1)
  }

  #longVarint(): number {
    let raw = 0
    for (let shift = 0; shift < 35 && this.#at < this.#limit; shift += 7) {
      const byte = this.buffer[this.#at++]!
      // The fifth byte holds only the last four bits of an int32.
      if (shift === 28 && byte > 0x0f) break
      raw |= (byte & 0x7f) << shift
      if (byte < 0x80) return (raw >>> 1) ^ -(raw & 1)
    }
    this.#fail('varint-overflow')
    return 0
  }

  #varlong(): number {
    const at = this.#at
    if (at < this.#limit) {
      const byte = this.buffer[at]!
      if (byte < 0x80) {
        this.#at = at + 1
        return (byte >>> 1) ^ -(byte & 1)
      }
    }
    return this.#longVarlong()
  }

  /**
   * A varlong can have 64 bits, which is more than a JavaScript number holds exactly. So this method accumulates half
   * the zigzag value, which is the magnitude. Beyond the safe integer range the value loses precision, like other
   * timestamps (int64.ts).
   */
  #longVarlong(): number {
    let half = 0
    let scale = 0.5
    let odd = false
    for (let i = 0; i < 10 && this.#at < this.#limit; i++) {
      const byte = this.buffer[this.#at++]!
      // The tenth byte holds only the last bit of an int64.
      if (i === 9 && byte > 1) break
      odd ||= i === 0 && (byte & 1) === 1
      half += (i === 0 ? byte & 0x7e : byte & 0x7f) * scale
      scale *= 0x80
      if (byte < 0x80) return odd ? -half - 1 : half
    }
    this.#fail('varint-overflow')
    return 0
  }
}
