/** Converts a request of the HTTP server into a request to a service. */
import type { HttpRequest } from '@ottla/base/http'
import type { ServiceRequest } from './service-config.ts'

/** What the host knows about the connection of a request. */
export type Arrival = Pick<ServiceRequest, 'listener' | 'caller'>

const NO_BODY = new Uint8Array()

export function serviceRequestOf(request: HttpRequest, arrival: Arrival = {}): ServiceRequest {
  const { method, url, headers, isLocal, remoteAddress, isHttp10 = false, chunks } = request
  const body = chunks === null || method === 'GET' || method === 'HEAD' ? NO_BODY : chunks
  return { method, url, headers, isLocal, remoteAddress, isHttp10, body, ...arrival }
}
