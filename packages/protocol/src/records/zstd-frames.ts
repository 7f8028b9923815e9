/**
 * Finds the frames of zstd data, which must consist only of complete frames and skippable frames. If other bytes follow
 * a frame, Node's decoder stops without an error, but Kafka's readers fail. Without this check the broker would accept
 * a batch that Kafka's clients cannot read.
 *
 * | bytes     | field of a frame                                                                           |
 * | --------- | ------------------------------------------------------------------------------------------ |
 * | 4         | magic 28 b5 2f fd (skippable frames: 50–5f 2a 4d 18, uint32 size, that many bytes)         |
 * | 1         | descriptor: bits 7–6 size of content size, 5 single segment, 2 checksum, 1–0 dictionary id |
 * | 0 or 1    | window, absent in a single segment                                                         |
 * | 0–4       | dictionary id                                                                              |
 * | 0–8       | content size                                                                               |
 * | blocks    | each: uint24 (bit 0 last, 1–2 type, the rest size) and its bytes: one for type 1, else size |
 * | 0 or 4    | checksum                                                                                   |
 *
 * Integers are little-endian.
 */
import { STEPS, type StepBudget } from './step-budget.ts'

const MAGIC = 0xfd2fb528
const SKIPPABLE_MAGIC = 0x184d2a50
const SKIPPABLE_MASK = 0xfffffff0
const SKIPPABLE_HEADER_BYTES = 8
const DESCRIPTOR_AT = 4
const SINGLE_SEGMENT_FLAG = 0x20
const CHECKSUM_FLAG = 0x04
const CHECKSUM_BYTES = 4
const DICTIONARY_ID_BYTES = [0, 1, 2, 4] as const
const BLOCK_HEADER_BYTES = 3
const RUN_LENGTH_BLOCK = 1
const COMPRESSED_BLOCK = 2
const WINDOW_LOG_MIN = 10
/** A content size of two bytes is stored as the difference from this size. */
const TWO_BYTE_SIZE_MIN = 256

/**
 * Returns the frames of the input, except for skippable frames. Returns null unless the input consists of between one
 * and `framesMax` complete frames. Only the headers and sizes of the frames are checked. Each block and skippable frame
 * is charged to `steps`.
 */
export function zstdFrames(input: Buffer, framesMax: number, steps?: StepBudget): Buffer[] | null {
  const frames: Buffer[] = []
  let at = 0
  while (at < input.length) {
    const end = frameEnd(input, at, steps)
    if (end < 0 || end > input.length) return null
    if (input.readUInt32LE(at) === MAGIC) frames.push(input.subarray(at, end))
    else steps?.spend(STEPS.zstdPlainBlock)
    if (frames.length > framesMax) return null
    at = end
  }
  return input.length > 0 ? frames : null
}

/**
 * Returns the size of the window that a decoder needs for this complete frame. The window of a single segment is its
 * whole content.
 */
export function windowBytes(frame: Buffer): number {
  const descriptor = frame[DESCRIPTOR_AT]!
  if ((descriptor & SINGLE_SEGMENT_FLAG) === 0) {
    const window = frame[DESCRIPTOR_AT + 1]!
    return 2 ** (WINDOW_LOG_MIN + (window >>> 3)) * (1 + (window & 7) / 8)
  }
  const sizeBytes = 1 << (descriptor >>> 6)
  const sizeAt = DESCRIPTOR_AT + 1 + optionalHeaderBytes(descriptor) - sizeBytes
  if (sizeBytes === 8) return Number(frame.readBigUInt64LE(sizeAt))
  return frame.readUIntLE(sizeAt, sizeBytes) + (sizeBytes === 2 ? TWO_BYTE_SIZE_MIN : 0)
}

/**
 * Returns the end position of the frame at `at`, which may exceed the input length, or −1 if no valid frame starts
 * there.
 */
function frameEnd(input: Buffer, at: number, steps?: StepBudget): number {
  if (at + SKIPPABLE_HEADER_BYTES > input.length) return -1
  const magic = input.readUInt32LE(at)
  if ((magic & SKIPPABLE_MASK) >>> 0 === SKIPPABLE_MAGIC)
    return at + SKIPPABLE_HEADER_BYTES + input.readUInt32LE(at + 4)
  if (magic !== MAGIC) return -1
  const descriptor = input[at + DESCRIPTOR_AT]!
  const blocksEnd = lastBlockEnd(input, at + DESCRIPTOR_AT + 1 + optionalHeaderBytes(descriptor), steps)
  if (blocksEnd < 0) return -1
  return descriptor & CHECKSUM_FLAG ? blocksEnd + CHECKSUM_BYTES : blocksEnd
}

function optionalHeaderBytes(descriptor: number): number {
  const singleSegment = (descriptor & SINGLE_SEGMENT_FLAG) !== 0
  const windowBytes = singleSegment ? 0 : 1
  const sizeCode = descriptor >>> 6
  const contentSizeBytes = sizeCode === 0 ? Number(singleSegment) : 1 << sizeCode
  return windowBytes + DICTIONARY_ID_BYTES[(descriptor & 3) as 0 | 1 | 2 | 3] + contentSizeBytes
}

function lastBlockEnd(input: Buffer, blocksAt: number, steps?: StepBudget): number {
  let at = blocksAt
  while (at + BLOCK_HEADER_BYTES <= input.length) {
    const header = input.readUIntLE(at, BLOCK_HEADER_BYTES)
    const type = (header >>> 1) & 3
    steps?.spend(type === COMPRESSED_BLOCK ? STEPS.zstdCompressedBlock : STEPS.zstdPlainBlock)
    at += BLOCK_HEADER_BYTES + (type === RUN_LENGTH_BLOCK ? 1 : header >>> 3)
    if ((header & 1) === 1) return at
  }
  return -1
}
