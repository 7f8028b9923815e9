/**
 * Messages that begin with their own version or type, as in the records of internal topics and in the data of group
 * members.
 *
 * ```
 * value  int16 version, then the message in that version
 * key    int16 type (`DataMessage.type`), then the message in version 0
 * ```
 * Bytes after the message are ignored, as in Kafka: a later version of a classic message may have more fields.
 */
import { assert } from '@ottla/base'
import type { DataMessage } from './codec.ts'
import { Reader } from './reader.ts'
import type { Input, Output, Table } from './types.ts'
import { DecodeError } from './wire.ts'
import { Writer } from './writer.ts'

/** The results are views of its buffers. A buffer for each would cost a commit two allocations for each partition. */
const writer = new Writer(0)

export function encodeVersioned<T extends Table>(message: DataMessage<T>, version: number, value: Input<T>): Buffer {
  writer.reset()
  writer.int16(version)
  message.at(version).write(writer, value)
  return writer.toBuffer()
}

export type VersionedOptions = {
  /** Whether an unknown newer version is rejected, or read as the newest known version. */
  readonly newer: 'rejected' | 'clamped'
}

/** Throws DecodeError for malformed bytes, and for an unknown version unless `newer` is 'clamped'. */
export function decodeVersioned<T extends Table>(
  message: DataMessage<T>,
  buffer: Buffer,
  options: VersionedOptions = { newer: 'rejected' },
): Output<T> {
  const reader = new Reader(buffer)
  const version = reader.int16()
  const [first, last] = message.versions
  const known = options.newer === 'clamped' ? Math.min(version, last) : version
  if (known < first || known > last) {
    throw new DecodeError(`Cannot read ${message.name}: version ${version} is not within ${first} to ${last}`)
  }
  return message.at(known).read(reader)
}

export function encodeKey<T extends Table>(message: DataMessage<T>, value: Input<T>): Buffer {
  assert(message.type >= 0, `${message.name} has a type`)
  writer.reset()
  writer.int16(message.type)
  message.at(0).write(writer, value)
  return writer.toBuffer()
}

/** Returns the record type at the start of a key, which identifies the message. */
export function keyTypeOf(key: Buffer): number {
  return new Reader(key).int16()
}

/** Reads a key whose type the caller has checked with `keyTypeOf`. */
export function decodeKey<T extends Table>(message: DataMessage<T>, key: Buffer): Output<T> {
  const reader = new Reader(key)
  const type = reader.int16()
  if (type !== message.type) throw new DecodeError(`Cannot read ${message.name}: the key has type ${type}`)
  return message.at(0).read(reader)
}
