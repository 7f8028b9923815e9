import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import { selfSigned } from '@ottla/base/testing/certificates.ts'
import type { CommandContext } from '../context.ts'
import { fileSettings } from './client-settings.ts'

const { key, chain } = selfSigned('client')

function settingsOf(...lines: string[]) {
  const disk = new MemoryDisk()
  for (const directory of ['/certs', '/other']) disk.makeDirectory(directory)
  const inDirectory = { '/certs/0b1b94ef.0': chain, '/certs/README': 'Not a certificate' }
  const files = { '/a': lines.join('\r\n'), '/cert.pem': chain, '/key.pem': key, '/empty': '', ...inDirectory }
  for (const [path, text] of Object.entries(files)) disk.replaceFile(path, Buffer.from(text))
  return fileSettings({ disk } as unknown as CommandContext, '/a')
}

test("reads librdkafka's user and password, in which quotes and backslashes stand for themselves", async () => {
  const password = 'a"b\\n\\u;c\\'
  const lines = ['security.protocol=sasl_plaintext', 'sasl.mechanisms=SCRAM-SHA-512', `sasl.password=${password}`]
  const { sasl } = await settingsOf(...lines, 'sasl.username=ann')
  assert.deepEqual(sasl, { mechanism: 'SCRAM-SHA-512', username: 'ann', password })
  const jaas = 'sasl.jaas.config=a.ScramLoginModule required username="java" password="p";'
  assert.deepEqual((await settingsOf(...lines, jaas)).sasl, {
    mechanism: 'SCRAM-SHA-512',
    username: 'java',
    password: 'p',
  })
})

test("reads librdkafka's PEM files and its keytab", async () => {
  const files = ['ssl.ca.location=/cert.pem', 'ssl.certificate.location=/cert.pem', 'ssl.key.location=/key.pem']
  const { tls } = await settingsOf('security.protocol=ssl', 'ssl.endpoint.identification.algorithm=none', ...files)
  assert.deepEqual(
    [tls!.trusted!.trim(), tls!.identity!.chain.trim(), tls!.checksHostName],
    [chain.trim(), chain.trim(), false],
  )
  assert.equal((await settingsOf('security.protocol=ssl', 'ssl.ca.location=probe')).tls!.trusted, null)
  const keytab = ['sasl.kerberos.keytab=/k', 'sasl.kerberos.principal=ann@EXAMPLE.COM']
  const { kerberos } = await settingsOf('security.protocol=sasl_plaintext', ...keytab)
  assert.deepEqual([kerberos!.keytab, kerberos!.principal], ['/k', 'ann@EXAMPLE.COM'])
})

test('ssl.ca.location may be a directory, as in librdkafka', async () => {
  const { tls } = await settingsOf('security.protocol=ssl', 'ssl.ca.location=/certs')
  assert.equal(tls!.trusted!.trim(), chain.trim())
  await assert.rejects(settingsOf('security.protocol=ssl', 'ssl.ca.location=/other'), /openssl rehash/)
})

test('an error names the settings as the file has them', async () => {
  for (const [lines, message] of [
    [['sasl.mechanisms=PLAIN', 'sasl.username=ann'], /"sasl.username" needs "sasl.password"/],
    [['sasl.mechanisms=PLAIN'], /credentials are missing .* or sasl.username and sasl.password/],
    [['sasl.mechanisms=MD5'], /Invalid "sasl.mechanisms"/],
    [['security.protocol=ssl', 'ssl.ca.location=/none'], /"ssl.ca.location" cannot be used/],
    [['security.protocol=ssl', 'ssl.ca.location=/key.pem'], /"ssl.ca.location" cannot be used: it contains no PEM/],
    [['security.protocol=ssl', 'ssl.ca.location=/empty'], /"ssl.ca.location" cannot be used/],
    [
      ['security.protocol=ssl', 'ssl.key.location=/key.pem'],
      /"ssl.key.location" .* ssl.certificate.location is missing/,
    ],
  ] as const)
    await assert.rejects(settingsOf('security.protocol=sasl_plaintext', ...lines), message)
})
