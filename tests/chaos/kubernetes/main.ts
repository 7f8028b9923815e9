/**
 * Tests the Helm chart against a real Kubernetes control plane: `npm run interop -- chart CRD_DIRECTORY [NAME…]`. See
 * tests/README.md.
 */
import { existsSync } from 'node:fs'
import { endProcess } from '@ottla/base/process'
import { BUILT_OTTLA } from '../../support/processes.ts'
import { runParts } from '../../support/run-parts.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { backups } from './backups.ts'
import { rollingUpgrade } from './rolling-upgrade.ts'
import { severalPerPod } from './several-per-pod.ts'
import { TestCluster } from './test-cluster.ts'
import { acceptedUpdates } from './updates.ts'
import { existingSecrets, oneBroker, plainManifests, rejectedValues, withoutTls } from './variants.ts'

const PARTS = {
  'rejected-values': rejectedValues,
  'accepted-updates': acceptedUpdates,
  'one-broker': oneBroker,
  'without-tls': withoutTls,
  'existing-secrets': existingSecrets,
  'several-per-pod': severalPerPod,
  backups,
  'plain-manifests': plainManifests,
  'rolling-upgrade': rollingUpgrade,
}

async function main([crds, ...wanted]: readonly string[]): Promise<number> {
  if (crds === undefined || !existsSync(crds) || !existsSync(BUILT_OTTLA)) {
    console.error('Run npm run build, and name a directory with the CRDs of cert-manager and the Prometheus Operator')
    return 2
  }
  const directory = new TempDirectory('kubernetes', { keep: true })
  console.log(`Logs are in ${directory.path}, and stay there after a failure`)
  await using stack = new AsyncDisposableStack()
  const cluster = stack.use(await TestCluster.start(directory.path))
  await cluster.plane.succeed('kubectl', ['create', '--filename', crds])
  const parts = Object.entries(PARTS).map(([name, part]) => ({
    name,
    run: () => Promise.race([cluster.failed, part(cluster)]),
  }))
  const hasPassed = await runParts(parts, { wanted })
  await stack.disposeAsync()
  if (hasPassed) directory[Symbol.dispose]()
  return hasPassed ? 0 : 1
}

// The handlers of process exit remove the hosts and end the child processes.
process.setMaxListeners(0)
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
endProcess(await main(process.argv.slice(2)))
