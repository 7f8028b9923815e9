import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { clientTls, serverTls, TlsSettingsError } from './kafka-tls.ts'

/**
 * Made by keytool: a key for CN=app with the password `key-secret`, and the trusted certificate CN=ca. It is used
 * nowhere else.
 */
const FILE = Buffer.from(
  `/u3+7QAAAAIAAAACAAAAAgACY2EAAAGiu3wnTwAFWC41MDkAAAE0MIIBMDCB46ADAgECAhQ9QVQ8joFXh/kSgn1bAH9d+/yJhDAFBgMrZXAwDTELMAkG
  A1UEAwwCY2EwIBcNMjYxMjI4MDcxMDAzWhgPMjEyNjEyMDQwNzEwMDNaMA0xCzAJBgNVBAMMAmNhMCowBQYDK2VwAyEAPlPjfNu7s4Ht38pY9rlGnMqO
  sZDSLPcdxqVndITXnP6jUzBRMB0GA1UdDgQWBBQQOskADwgNE7f7daU9GjsF2rmlRTAfBgNVHSMEGDAWgBQQOskADwgNE7f7daU9GjsF2rmlRTAPBgNV
  HRMBAf8EBTADAQH/MAUGAytlcANBAMsEnfzChzelXNiZRwWttpAOAVGpeJY1B7oEpz5qqydbVuA5oK74FgE5IaZ81n3ImwGMZNkyL7tJT/6lGmiYaA0A
  AAABAANhcHAAAAGiu3wdzAAAAH8wfTAOBgorBgEEASoCEQEBBQAEa8j/D8YVLTXWj0IP1L//1bExXV17BCv/7gfUQvvGBKIqUk8YyVSVF0Cm40LEO6Aq
  QKKlG4kYn4h805u2aFpVi7ymb9O7QW0MxD15e7IVvXzj1++3NIhuxWYhYJ+LLePUs/kGCxcyNoFLbbqfAAAAAQAFWC41MDkAAAE4MIIBNDCB26ADAgEC
  AggU6v7JakFrpDAKBggqhkjOPQQDAjAOMQwwCgYDVQQDEwNhcHAwIBcNMjYxMjI4MDcxMDAyWhgPMjEyNjEyMDQwNzEwMDJaMA4xDDAKBgNVBAMTA2Fw
  cDBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABB1NoVIBuWLlLBENKOSk3g0gatAQMvFyD3N6qIkrOTjx/tbNYakTinhzOMr9LxuXsy/GYUoJ4nzsFvJ0
  31VrTmOjITAfMB0GA1UdDgQWBBTblNxXxLmHqrCjteFliZvLgLKBijAKBggqhkjOPQQDAgNIADBFAiEAtsCpNt6nY8bN5YI6VAEhKlip3MIvv8z6OJi4
  N56ort4CIAHChG8aXCnpDtRHG5b2w865VKP6O6FO5Bc7niAnlDPvM2bLVXzXaBpngM2fxx+927PjC7I=`,
  'base64',
)

const KEYSTORE = {
  'ssl.keystore.location': 'f',
  'ssl.keystore.password': 'store-secret',
  'ssl.key.password': 'key-secret',
}
const sources = (settings: Readonly<Record<string, string | null>>, file: Buffer = FILE) => ({
  setting: (name: string) => settings[name] ?? null,
  readFile: () => file,
})

test('reads the key of a JKS keystore with its own password, under either type', () => {
  for (const type of [null, 'JKS', 'PKCS12']) {
    const { identity } = serverTls(sources({ ...KEYSTORE, 'ssl.keystore.type': type }))
    assert.equal(new X509Certificate(identity!.chain).subject, 'CN=app')
  }
})

test('reads a JKS truststore with or without its password', () => {
  for (const password of [null, 'store-secret']) {
    const { trusted } = clientTls(sources({ 'ssl.truststore.location': 'f', 'ssl.truststore.password': password }))
    const subjects = trusted!.split(/(?=-----BEGIN)/).map((pem) => new X509Certificate(pem).subject)
    assert.deepEqual(subjects.sort(), ['CN=app', 'CN=ca'])
  }
})

test('names the password that is wrong or missing', () => {
  for (const [name, value, problem] of [
    ['ssl.keystore.password', 'other', /the password is wrong/],
    ['ssl.keystore.password', null, /ssl\.keystore\.password is missing/],
    ['ssl.key.password', 'other', /ssl\.key\.password does not decrypt/],
    ['ssl.key.password', null, /set ssl\.key\.password/],
  ] as const) {
    assert.throws(() => serverTls(sources({ ...KEYSTORE, [name]: value })), problem)
  }
})

test('rejects a truncated or changed file', () => {
  for (let at = 0; at < FILE.length; at += 7) {
    const changed = Buffer.from(FILE)
    changed[at]! ^= 0xff
    for (const file of [FILE.subarray(0, at), changed])
      assert.throws(() => serverTls(sources(KEYSTORE, file)), TlsSettingsError)
  }
})
