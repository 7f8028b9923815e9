/** A company's CA with an intermediate one, and the directory that an operator passes as `--certificates`. */
import { X509Certificate } from 'node:crypto'
import { issued } from '@ottla/base/testing/certificates.ts'
import type { TlsIdentity } from '@ottla/base/tls'

export const ROOT = issued('root', { ca: true })
export const ISSUING = issued('issuing', { ca: true, issuer: ROOT })
export const COMPANY = {
  certificates: '/company',
  files: Object.fromEntries([
    ['/company/ca.pem', ROOT.chain],
    ...['kafka1', 'kafka2', 'kafka3'].map((host) => [`/company/${host}.pem`, identityOf(host)]),
  ]) as Readonly<Record<string, string>>,
}

/** Returns the text of a host's file. */
export function identityOf(host: string, options: Parameters<typeof issued>[1] = {}): string {
  const { key, chain } = issued(host, { hosts: [host], issuer: ISSUING, ...options })
  return key + chain
}

/** Returns the certificate without those of its issuers. */
export function alone({ chain }: Pick<TlsIdentity, 'chain'>): string {
  return new X509Certificate(chain).toString()
}

const OTHER_ROOT = issued('other root', { ca: true })
/** The directory of a company that has changed its CA. */
export const OTHER_COMPANY = {
  certificates: '/other',
  files: Object.fromEntries([
    ['/other/ca.pem', OTHER_ROOT.chain],
    ...['kafka1', 'kafka2', 'kafka3'].map((host) => [`/other/${host}.pem`, identityOf(host, { issuer: OTHER_ROOT })]),
  ]) as Readonly<Record<string, string>>,
}
