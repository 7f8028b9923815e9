/**
 * Runs the network layer's tests on each older Node release line that the package supports, because that layer uses
 * Node internals (packages/base/src/network/socket-internals.ts). The unit tests cover the repository's own Node.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { REPOSITORY, run } from '../../support/processes.ts'
import { nodeOf, oldestNode } from './older-nodes.ts'

const TRUST_STORE = 'packages/base/src/network/tls/trust-store.test.ts'
const FILES = ['packages/base/src/network/node-network.test.ts', 'packages/base/src/network/tls/tls.test.ts']

for (const [name, findNode] of [
  ['the oldest supported Node', oldestNode],
  ['Node 24', () => nodeOf('24.24.0')],
] as const) {
  test(`sockets read into a reused buffer and follow Java's trust rules on ${name}`, async (t) => {
    const node = await findNode()
    if (node === null) return t.skip(`npm cannot install ${name}`)
    for (const file of [...FILES, TRUST_STORE]) {
      const args = ['--experimental-strip-types', '--test-reporter=tap', file]
      // If the child inherited the test runner's environment variable, it would report in a binary format.
      const { exitCode, output } = await run(node, args, { cwd: REPOSITORY, env: { NODE_TEST_CONTEXT: '' } })
      assert.equal(exitCode, 0, output.toString())
      if (file !== TRUST_STORE) assert.match(output.toString(), /^ok .* share one read buffer$/m)
    }
  })
}
