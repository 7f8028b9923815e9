/**
 * A frame is an int32 size, a header and a body. This file encodes and decodes frames, but handles neither sockets nor
 * buffering.
 *
 * ```
 * request header   v1: int16 apiKey, int16 apiVersion, int32 correlationId, nullable string clientId (always classic)
 *                  v2: the same, then a tagged section
 * response header  v0: int32 correlationId      v1: the same, then a tagged section
 * ```
 * If the version of the body is flexible, the request has header v2 and the response header v1. ApiVersions is the
 * exception: its response always has header v0, because the client has not yet discovered which versions the broker
 * supports.
 */

import type { MessagePart } from '@ottla/base/sending'
import type { AnyApi, RequestInputOf, RequestOf, ResponseInputOf, ResponseOf } from './codec.ts'
import { Reader } from './reader.ts'
import { DecodeError, responseElementsMax } from './wire.ts'
import { Writer } from './writer.ts'

const apiVersionsKey = 18

export type RequestHeader = {
  readonly apiKey: number
  readonly apiVersion: number
  readonly correlationId: number
  /** The client id, or an empty string if the client sent null. */
  readonly clientId: string
}

/** The properties of an API that determine the header versions. */
export type HeaderForm = { readonly key: number; readonly flexible: number }

export function requestHeaderVersion(api: HeaderForm, apiVersion: number): 1 | 2 {
  return apiVersion >= api.flexible ? 2 : 1
}

export function responseHeaderVersion(api: HeaderForm, apiVersion: number): 0 | 1 {
  return apiVersion >= api.flexible && api.key !== apiVersionsKey ? 1 : 0
}

/**
 * Reads the header of a request. Leaves the reader at the body. `flexibleOf` returns the first flexible version of an
 * API (Infinity if there is none), or undefined for an unknown API key. An unknown key is a DecodeError, because the
 * format of the request is unknown.
 */
export function readRequestHeader(reader: Reader, flexibleOf: (apiKey: number) => number | undefined): RequestHeader {
  const apiKey = reader.int16()
  const apiVersion = reader.int16()
  const correlationId = reader.int32()
  const flexible = flexibleOf(apiKey)
  if (flexible === undefined) throw new DecodeError(`Cannot read request: API key ${apiKey} is not supported`)
  const clientId = reader.classicNullableString() ?? ''
  if (apiVersion >= flexible) reader.skipTags()
  return { apiKey, apiVersion, correlationId, clientId }
}

export function writeRequestHeader(
  writer: Writer,
  version: 1 | 2,
  header: { apiKey: number; apiVersion: number; correlationId: number; clientId: string | null },
): void {
  writer.int16(header.apiKey)
  writer.int16(header.apiVersion)
  writer.int32(header.correlationId)
  writer.classicNullableString(header.clientId)
  if (version === 2) writer.uvarint(0)
}

/** Reads a response header, and returns its correlation id. */
export function readResponseHeader(reader: Reader, version: 0 | 1): number {
  const correlationId = reader.int32()
  if (version === 1) reader.skipTags()
  return correlationId
}

export function writeResponseHeader(writer: Writer, version: 0 | 1, correlationId: number): void {
  writer.int32(correlationId)
  if (version === 1) writer.uvarint(0)
}

/**
 * Encodes a complete request, including its size prefix, as a list of buffers for writev. Large record batches are
 * referenced, not copied. The writer is reset first, so it can be reused.
 */
export function encodeRequest<A extends AnyApi>(
  api: A,
  apiVersion: number,
  header: { correlationId: number; clientId: string | null },
  value: RequestInputOf<A>,
  writer = new Writer(1024),
): Buffer[] {
  beginFrame(writer)
  const { correlationId, clientId } = header
  const headerVersion = requestHeaderVersion(api, apiVersion)
  writeRequestHeader(writer, headerVersion, { apiKey: api.key, apiVersion, correlationId, clientId })
  api.request.at(apiVersion).write(writer, value)
  endFrame(writer)
  return writer.parts()
}

/** Like `encodeRequest`, for a response. */
export function encodeResponse<A extends AnyApi>(
  api: A,
  apiVersion: number,
  correlationId: number,
  value: ResponseInputOf<A>,
  writer = new Writer(1024),
): Buffer[] {
  encodeResponseWithRanges(api, apiVersion, correlationId, value, writer)
  return writer.parts()
}

/** Like `encodeResponse`, for a response whose records may be ranges of files. */
export function encodeResponseWithRanges<A extends AnyApi>(
  api: A,
  apiVersion: number,
  correlationId: number,
  value: ResponseInputOf<A>,
  writer: Writer,
): MessagePart[] {
  beginFrame(writer)
  writeResponseHeader(writer, responseHeaderVersion(api, apiVersion), correlationId)
  api.response.at(apiVersion).write(writer, value)
  endFrame(writer)
  return writer.partsWithRanges()
}

export type BodyOptions = {
  /** Whether trailing bytes after the body are tolerated. Kafka's broker tolerates them in requests. */
  readonly trailing: 'accepted' | 'rejected'
}

/** Reads the body of a request after `readRequestHeader`. */
export function decodeRequestBody<A extends AnyApi>(
  api: A,
  apiVersion: number,
  reader: Reader,
  options: BodyOptions = { trailing: 'accepted' },
): RequestOf<A> {
  const value = api.request.at(apiVersion).read(reader)
  if (options.trailing === 'rejected') reader.finish()
  return value
}

/** Reads only the correlation id of a response, which identifies its request. `frame` starts after the size prefix. */
export function correlationIdOf(frame: Buffer): number {
  return new Reader(frame).int32()
}

/** Reads a whole response. `frame` starts after the size prefix. Throws DecodeError if bytes are left over. */
export function decodeResponse<A extends AnyApi>(api: A, apiVersion: number, frame: Buffer): ResponseOf<A> {
  const reader = new Reader(frame)
  reader.elementsMax = responseElementsMax
  readResponseHeader(reader, responseHeaderVersion(api, apiVersion))
  const value = api.response.at(apiVersion).read(reader)
  reader.finish()
  return value
}

function beginFrame(writer: Writer): void {
  writer.reset()
  writer.int32(0)
}

function endFrame(writer: Writer): void {
  writer.patchInt32(0, writer.bytes - 4)
}
