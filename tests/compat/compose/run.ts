/**
 * `npm run interop -- compose IMAGE [NAME…]` runs the image in the Docker engine that DOCKER_HOST names, which must be
 * on this machine and have the image. It publishes no port, and removes what it has created. Only parts whose names
 * contain a NAME run.
 */
import { chmodSync, copyFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { run, succeed } from '../../support/processes.ts'
import { runParts } from '../../support/run-parts.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { IMAGE_CHECKS } from './image-checks.ts'
import { runPattern } from './patterns.ts'
import type { Engine } from './project.ts'

const PATTERNS = join(import.meta.dirname, 'patterns')

const [image, ...wanted] = process.argv.slice(2)
if (image === undefined || !process.env['DOCKER_HOST']) {
  console.error('Usage: DOCKER_HOST=unix://SOCKET npm run interop -- compose IMAGE [NAME…]')
  process.exit(2)
}
await succeed('docker', ['image', 'inspect', image])

using certificates = new TempDirectory('compose')
await writeCertificates(certificates)
const interrupt = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => interrupt.abort())
const engine: Engine = {
  compose: (await run('docker', ['compose', 'version'])).exitCode === 0 ? ['docker', 'compose'] : ['docker-compose'],
  env: { IMAGE: image, CERTIFICATES: certificates.path },
  signal: interrupt.signal,
}
const parts = [
  ...readdirSync(PATTERNS).map((name) => ({ name, run: () => runPattern(engine, join(PATTERNS, name)) })),
  ...Object.entries(IMAGE_CHECKS).map(([name, check]) => ({ name, run: () => check(engine) })),
]
await runParts(parts, { wanted })

/**
 * Writes a self-signed certificate for the host `kafka`, as PEM and as a key store, which the container's user can
 * read.
 */
async function writeCertificates(directory: TempDirectory): Promise<void> {
  const openssl = (args: string) => succeed('openssl', args.split(' '), { cwd: directory.path })
  const subject = '-subj /CN=kafka -addext subjectAltName=DNS:kafka'
  await openssl(`req -x509 -newkey rsa:2048 -nodes ${subject} -keyout kafka.keystore.key -out kafka.keystore.pem`)
  directory.write('password', ['store-secret'])
  await openssl(
    'pkcs12 -export -inkey kafka.keystore.key -in kafka.keystore.pem -passout file:password -out kafka.keystore.jks',
  )
  copyFileSync(directory.of('kafka.keystore.pem'), directory.of('kafka.truststore.pem'))
  for (const name of ['.', ...readdirSync(directory.path)]) chmodSync(directory.of(name), 0o755)
}
