/** Runs each case of `real-addresses.ts` in a network namespace of its own. */
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { needs } from '../../support/debian.ts'
import { NetworkNamespace } from '../../support/network-namespace.ts'
import { ADDRESSES, CASES } from './real-addresses.ts'

const PROGRAM = fileURLToPath(new URL('real-addresses.ts', import.meta.url))
const CASE_MS_MAX = 600_000
const options = { ...(await needs('etcd-server', 'postgresql')), ...NetworkNamespace.needed() }

for (const name of Object.keys(CASES)) {
  test(name, options, async () => {
    using namespace = await NetworkNamespace.create(...ADDRESSES.map((one) => `ip address add ${one}/32 dev lo`))
    await namespace.succeed([process.execPath, PROGRAM, name], { timeoutMs: CASE_MS_MAX })
  })
}
