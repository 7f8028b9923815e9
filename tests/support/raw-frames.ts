/** Builds frames by hand, valid and invalid, to simulate clients that violate the protocol. */
import { Writer } from '@ottla/protocol'

export const HEADER = { correlationId: 1, clientId: 'hostile' }

export function int32(value: number): Buffer {
  const bytes = Buffer.alloc(4)
  bytes.writeInt32BE(value)
  return bytes
}

/** Prefixes the body with its size as an int32. */
export function framed(body: Buffer): Buffer {
  return Buffer.concat([int32(body.length), body])
}

/** The header of a request (version 1), without a body. */
export function headerBytes({ key, version }: { key: number; version: number }, clientId = HEADER.clientId): Buffer {
  const writer = new Writer()
  writer.int16(key)
  writer.int16(version)
  writer.int32(HEADER.correlationId)
  writer.classicNullableString(clientId)
  return writer.toBuffer()
}

/** Truncates an encoded request to its first half, and adjusts the size prefix to match. */
export function halved(parts: readonly Buffer[]): Buffer {
  const body = Buffer.concat(parts).subarray(4)
  return framed(body.subarray(0, Math.floor(body.length / 2) + 4))
}
