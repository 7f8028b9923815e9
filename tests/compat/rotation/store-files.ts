/**
 * Makes a broker's stores, and returns their settings: PKCS#12 for broker 1, JKS for broker 2, and inline PEM for
 * broker 3.
 */
import { readFileSync, renameSync } from 'node:fs'
import type { CertifiedKey } from '../../support/certificates.ts'
import { succeed } from '../../support/processes.ts'
import type { TempDirectory } from '../../support/temp-directory.ts'

export type Settings = Readonly<Record<string, string>>

export const STORE_PASSWORD = 'hush-hush'

export class StoreFiles {
  readonly #directory: TempDirectory

  constructor(directory: TempDirectory) {
    this.#directory = directory
  }

  async keyStore(id: number, { key, cert }: CertifiedKey): Promise<Settings> {
    if (id === 3) {
      const inline = { 'ssl.keystore.key': textOf([key]), 'ssl.keystore.certificate.chain': textOf([cert]) }
      return { 'ssl.keystore.location': '', ...inline }
    }
    const [pkcs12, jks] = [this.#directory.of(`key-${id}.p12`), this.#directory.of(`key-${id}.jks`)]
    await openssl('-in', cert, '-inkey', key, '-out', pkcs12)
    if (id === 1) return settingsOf('keystore', pkcs12)
    const source = ['-srckeystore', pkcs12, '-srcstorepass', STORE_PASSWORD]
    await keytool('-importkeystore', ...source, '-destkeystore', jks, '-deststoretype', 'JKS')
    return settingsOf('keystore', jks)
  }

  /** A broker's truststore always has the same path. */
  async trustStore(id: number, cas: readonly string[]): Promise<Settings> {
    if (id === 3) return { 'ssl.truststore.location': '', 'ssl.truststore.certificates': textOf(cas) }
    const [draft, path] = [this.#directory.of('draft'), this.#directory.of(id === 1 ? 'trust-1.p12' : 'trust-2.jks')]
    if (id === 1) await openssl('-nokeys', '-in', this.#directory.write('cas.pem', [textOf(cas)]), '-out', draft)
    for (const [i, ca] of id === 2 ? cas.entries() : [])
      await keytool('-importcert', '-alias', `ca${i}`, '-file', ca, '-keystore', draft, '-storetype', 'JKS')
    renameSync(draft, path)
    return settingsOf('truststore', path)
  }
}

function settingsOf(store: string, path: string): Settings {
  return {
    [`ssl.${store}.type`]: path.endsWith('.jks') ? 'JKS' : 'PKCS12',
    [`ssl.${store}.location`]: path,
    [`ssl.${store}.password`]: STORE_PASSWORD,
  }
}

function textOf(paths: readonly string[]): string {
  return paths.map((path) => readFileSync(path, 'utf8')).join('')
}

function openssl(...args: string[]): Promise<unknown> {
  return succeed('openssl', ['pkcs12', '-export', '-passout', `pass:${STORE_PASSWORD}`, ...args])
}

function keytool(...args: string[]): Promise<unknown> {
  return succeed('keytool', [...args, '-noprompt', '-storepass', STORE_PASSWORD])
}
