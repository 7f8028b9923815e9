import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { DAY_MS } from '@ottla/base/time'
import { derValues, objectIdentifier } from '@ottla/base/tls'
import { authorityProblem, issue, newAuthority } from './certificate-authority.ts'

const NOW_MS = Date.UTC(2030)
/** A CA of Ottla 1.1.0, whose X.509 library has also issued `ISSUED`, for the host "a". */
const RELEASED = {
  key: `-----BEGIN PRIVATE KEY-----
MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg6KdWsoHpf6nl9d0o
DSl7rej9/vQx+1A2SkCCuWs32JKhRANCAAQzIHBbbDGBvYsBz5Ub3ZJOaX0P3b1I
oXvzKueeakHc5wMN+Ot1H7pH/JclgSah5afrMFzjLAWZz0TQRFs3F46v
-----END PRIVATE KEY-----`,
  chain: `-----BEGIN CERTIFICATE-----
MIIBjTCCATKgAwIBAgIRAOsqaV6XzVtFgdQmhVt2KGQwCgYIKoZIzj0EAwIwJDEi
MCAGA1UEAxMZT3R0bGEgQ0EgNDNlOWNlNTI2MjMzYzFmMjAeFw0yNzAxMDUxMTMw
NTNaFw0zNzAxMDIxMjMwNTNaMCQxIjAgBgNVBAMTGU90dGxhIENBIDQzZTljZTUy
NjIzM2MxZjIwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAAQzIHBbbDGBvYsBz5Ub
3ZJOaX0P3b1IoXvzKueeakHc5wMN+Ot1H7pH/JclgSah5afrMFzjLAWZz0TQRFs3
F46vo0UwQzASBgNVHRMBAf8ECDAGAQH/AgEAMA4GA1UdDwEB/wQEAwIBBjAdBgNV
HQ4EFgQUcSjg19UalqYM+fyA1OGtbmAy9eAwCgYIKoZIzj0EAwIDSQAwRgIhALqz
drA8TZeVAHK6VdAvLdldpC40zW+0UrcO0yfijCUDAiEAjt3a+NM23d3vbCJ7CE4X
QrQsvGfXNZ61J1vv1HsEtNM=
-----END CERTIFICATE-----`,
}
const ISSUED = `-----BEGIN CERTIFICATE-----
MIIBvTCCAWOgAwIBAgIQOgiqJiIv9tLnvOUGC0yU7TAKBggqhkjOPQQDAjAkMSIw
IAYDVQQDExlPdHRsYSBDQSA0M2U5Y2U1MjYyMzNjMWYyMB4XDTI3MDEwNTExMzA1
M1oXDTI4MDEwNTEyMzA1M1owDDEKMAgGA1UEAxMBYTBZMBMGByqGSM49AgEGCCqG
SM49AwEHA0IABOCbBCkn08RNGYaFBYJ0AL3PWu4xhwekk3E2W96V/2QbXokfrV48
b4Fx23Y3nu09/jqqr9bKeozSs/2tzu6LIdajgY4wgYswDAYDVR0TAQH/BAIwADAO
BgNVHQ8BAf8EBAMCB4AwHQYDVR0lBBYwFAYIKwYBBQUHAwEGCCsGAQUFBwMCMAwG
A1UdEQQFMAOCAWEwHQYDVR0OBBYEFNHeIgebec8KQV1bW8qSnTySnQA+MB8GA1Ud
IwQYMBaAFHEo4NfVGpamDPn8gNThrW5gMvXgMAoGCCqGSM49BAMCA0gAMEUCIQDa
rUM4JI3gqjhq72Y/CBvwDqx1EXK3B8y7GYGCzNUe0AIgYpfxc76kuGlKbW3dFml0
Ktc0tfNMQcvC8I/sfqxWy2o=
-----END CERTIFICATE-----`

function fieldsOf(pem: string) {
  const [version, , , issuer, , , , list] = derValues(
    derValues(derValues(new X509Certificate(pem).raw)[0]!.content)[0]!.content,
  )
  const extensions = derValues(derValues(list!.content)[0]!.content).map(({ content }) => {
    const id = objectIdentifier(derValues(content)[0]!.content)
    // The identifier of the subject's key differs with the key.
    return [id, content.toString('hex', 0, id === '2.5.29.14' ? content.length - 20 : undefined)]
  })
  return { version, issuer, extensions }
}

test("a released CA issues the same certificates as before: its name, its key's identifier and all extensions", () => {
  const identity = issue(RELEASED, { host: 'a', nowMs: NOW_MS })
  assert.deepEqual(fieldsOf(identity), fieldsOf(ISSUED))
  assert.ok(new X509Certificate(identity).verify(new X509Certificate(RELEASED.chain).publicKey))
})

test('a new CA has the extensions of a released one, and its certificates name its key', () => {
  const [own, namesake] = [newAuthority('CA', NOW_MS), newAuthority('CA', NOW_MS)]
  assert.deepEqual(fieldsOf(own.chain).extensions, fieldsOf(RELEASED.chain).extensions)
  const leaf = new X509Certificate(issue(own, { host: 'a', nowMs: NOW_MS }))
  assert.deepEqual(
    [own, namesake].map(({ chain }) => leaf.checkIssued(new X509Certificate(chain))),
    [true, false],
  )
})

test('a CA is valid for ten years and a host for one, also by a clock that is an hour behind', () => {
  const authority = newAuthority('CA', NOW_MS)
  const validityOf = (pem: string) => {
    const { validFromDate, validToDate } = new X509Certificate(pem)
    return [+validFromDate - NOW_MS, (+validToDate - NOW_MS) / DAY_MS]
  }
  assert.deepEqual(validityOf(authority.chain), [-3_600_000, 3650])
  assert.deepEqual(validityOf(issue(authority, { host: 'a', nowMs: NOW_MS })), [-3_600_000, 365])
})

test('a long name is complete only as the alternative name, and an address is no DNS name', () => {
  const namesOf = (host: string) => {
    const { subject, subjectAltName } = new X509Certificate(issue(RELEASED, { host, nowMs: NOW_MS }))
    return [subject, subjectAltName]
  }
  const long = `${'a'.repeat(60)}.example.com`
  assert.deepEqual(namesOf(long), [`CN=${'a'.repeat(60)}.exa`, `DNS:${long}`])
  assert.deepEqual(namesOf('10.0.0.5'), ['CN=10.0.0.5', 'IP Address:10.0.0.5'])
})

test('a CA issues certificates until its last moment', () => {
  const authority = newAuthority('CA', NOW_MS)
  const endMs = NOW_MS + 3650 * DAY_MS
  assert.equal(authorityProblem(authority, endMs), null)
  assert.match(authorityProblem(authority, endMs + 1)!, /has expired on 2039-12-30$/)
})
