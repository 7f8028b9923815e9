/** For tests of admin handlers: requests and responses pass through the codecs of their API version. */
import assert from 'node:assert/strict'
import {
  type AnyApi,
  decodeRequestBody,
  type ErrorName,
  encodeRequest,
  encodeResponse,
  errorName,
  Reader,
  type RequestInputOf,
  type ResponseInputOf,
  type ResponseOf,
  readRequestHeader,
  readResponseHeader,
  responseHeaderVersion,
} from '@ottla/protocol'
import type { RequestContext, ServedApi } from '../handlers/request/handler.ts'
import { type AclOperation, NO_GROUPS, type ResourceType } from '../security/authorizer.ts'

export type Denied = readonly (readonly [operation: AclOperation, type: ResourceType, name: string])[]

const LENGTH_BYTES = 4

export function contextOf(apiVersion: number, denied: Denied = []): RequestContext {
  return {
    principal: 'User:ANONYMOUS',
    groups: NO_GROUPS,
    listener: 'PLAINTEXT',
    clientAddress: '127.0.0.1',
    clientPort: 50_000,
    clientId: 'test',
    apiVersion,
    clientSoftwareName: 'unknown',
    clientSoftwareVersion: 'unknown',
    isTokenAuthenticated: false,
    connectionId: 1,
    receivedMs: 0,
    closed: new AbortController().signal,
    impersonate: () => {},
    identify: () => undefined,
    brokerId: null,
    acceptBroker: () => undefined,
    acceptFollower: () => undefined,
    pauseFor: () => undefined,
    holdNext: () => undefined,
    releaseAfterSend: () => undefined,
    charge: () => undefined,
    memory: { takeNow: () => undefined, give: () => undefined },
    authorizeByResourceType: (operation, type) => !denied.some((rule) => rule[0] === operation && rule[1] === type),
    authorize: (...args) => !denied.some((rule) => rule.every((part, i) => part === args[i])),
  }
}

interface CallOptions<A extends AnyApi> {
  readonly version: number
  readonly request: RequestInputOf<A>
  readonly denied?: Denied
  /** Overrides for the client context that `contextOf` returns. */
  readonly client?: Partial<RequestContext>
}

export async function call<A extends AnyApi>(
  { api, handle }: ServedApi<A>,
  { version, request, denied = [], client }: CallOptions<A>,
): Promise<ResponseOf<A>> {
  const sent = Buffer.concat(encodeRequest(api, version, { correlationId: 7, clientId: 'test' }, request))
  const reader = new Reader(sent.subarray(LENGTH_BYTES))
  readRequestHeader(reader, () => api.flexible)
  const decoded = decodeRequestBody(api, version, reader, { trailing: 'rejected' })
  const reply = await handle({ ...contextOf(version, denied), ...client }, decoded)
  assert.notEqual(reply, null)
  const encoded = Buffer.concat(encodeResponse(api, version, 7, reply as ResponseInputOf<A>))
  return decodeBody(api, version, encoded)
}

function decodeBody<A extends AnyApi>(api: A, version: number, frame: Buffer): ResponseOf<A> {
  const reader = new Reader(frame.subarray(LENGTH_BYTES))
  readResponseHeader(reader, responseHeaderVersion(api, version))
  const response = api.response.at(version).read(reader)
  reader.finish()
  return response
}

export function errorsOf(results: readonly { readonly errorCode: number }[]): ErrorName[] {
  return results.map(({ errorCode }) => errorName(errorCode))
}
