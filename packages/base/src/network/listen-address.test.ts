import assert from 'node:assert/strict'
import dns from 'node:dns'
import { mock, test } from 'node:test'
import { listenAddress } from './listen-address.ts'

/** As on most machines, `localhost` resolves to ::1 and 127.0.0.1, in this order. */
function lookup(_host: string, options: { order?: string }, found: (error: null, address: string) => void): void {
  found(null, options.order === 'ipv4first' ? '127.0.0.1' : '::1')
}

test('resolves localhost to its IPv4 address, so that IPv4 clients can connect', async () => {
  const mocked = mock.method(dns, 'lookup', lookup as unknown as typeof dns.lookup)
  try {
    assert.equal(await listenAddress('localhost'), '127.0.0.1')
  } finally {
    mocked.mock.restore()
  }
})

test('returns an IP address or an empty host unchanged', async () => {
  for (const host of ['', '::1', '::', '0.0.0.0', '127.0.0.1']) assert.equal(await listenAddress(host), host)
})

test('rejects with the DNS error if the host name cannot be resolved', async () => {
  await assert.rejects(listenAddress('no host has blanks'), { syscall: 'getaddrinfo' })
})
