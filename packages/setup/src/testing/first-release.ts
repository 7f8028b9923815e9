/** Turns a site into one that Ottla 1.1.0 has set up: its files have format 1, and its hosts have no record. */
import { RECORD } from '../host-record.ts'
import type { FakeSite } from './fake-hosts.ts'

const LATER_FIELDS = ['brokerUser', 'history', 'origin', 'names', 'outside', 'formerNames']

export function asOfFirstRelease(site: FakeSite): FakeSite {
  function older(this: object, key: string, value: unknown): unknown {
    if (LATER_FIELDS.includes(key) || (key === 'settings' && 'nodeId' in this)) return undefined
    return key === 'format' ? 1 : value
  }
  const { files } = site.operator
  for (const [path, text] of files)
    if (/\.(host|json)$/.test(path)) files.set(path, JSON.stringify(JSON.parse(text), older))
  for (const host of site.hosts.values()) host.files.delete(RECORD)
  return site
}
