/** Parses and formats lists of broker addresses: comma-separated `host:port`, with IPv6 hosts in brackets. */
import { recognizeAcrossCopies } from '@ottla/base'

/** The string is not a valid list of broker addresses. */
export class AddressError extends Error {
  override name = 'AddressError'
}

recognizeAcrossCopies({ AddressError })

export interface Address {
  readonly host: string
  readonly port: number
}

export const DEFAULT_PORT = 9092
/** The maximum number of bootstrap addresses. A longer list is assumed to be a configuration error. */
const BOOTSTRAP_ADDRESSES_MAX = 1000

/**
 * Parses a list such as `a:9092,[::1]:9093,b`, preserving its order. The default port is 9092. An address may start
 * with `kafka://`, as brokers print it, or with `PLAINTEXT://`, as in broker settings. Throws AddressError for anything
 * else.
 */
export function parseBootstrap(list: string): Address[] {
  // Other client libraries take an array, so JavaScript callers may pass one by mistake.
  if (typeof list !== 'string') throw new AddressError("The bootstrap list must be a string: 'HOST:PORT,HOST:PORT'")
  const texts = list.split(',').map((text) => text.trim())
  const addresses = texts.filter((text) => text.length > 0).map(parseAddress)
  if (addresses.length === 0)
    throw new AddressError(`"${list}" contains no broker address: expected HOST:PORT[,HOST:PORT…]`)
  if (addresses.length > BOOTSTRAP_ADDRESSES_MAX)
    throw new AddressError(`The bootstrap list has more than ${BOOTSTRAP_ADDRESSES_MAX} addresses`)
  return addresses
}

export function addressText(address: Address): string {
  return address.host.includes(':') ? `[${address.host}]:${address.port}` : `${address.host}:${address.port}`
}

function parseAddress(text: string): Address {
  const match = /^(?:(?:kafka|plaintext):\/\/)?(?:\[([0-9a-fA-F:.%\w]+)\]|([^:[\]\s/]+))(?::(\d{1,5}))?$/i.exec(text)
  const host = match?.[1] ?? match?.[2]
  const port = match?.[3] === undefined ? DEFAULT_PORT : Number(match[3])
  if (host === undefined || port < 1 || port > 65535) {
    throw new AddressError(
      `"${text}" is not a broker address: expected HOST:PORT, with an IPv6 host in brackets as in [::1]:9092`,
    )
  }
  return { host, port }
}
